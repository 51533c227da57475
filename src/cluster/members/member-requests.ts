import type { Dial } from '../../../packages/client/src/internal.ts';
import { describeServer, reportOf, setWeight } from '../../admin/cluster.ts';
import { DqliteError } from '../../base/errors.ts';
import type { MemberRequests } from '../../gateway/ports/cluster-view.ts';

const timeoutMs = 2000;

/** Implements `MemberRequests` with one connection for each request. */
export function memberRequests(dial: Dial): MemberRequests {
  const fail = ({ message }: Error): never => {
    throw DqliteError.of('memberUnreachable', message);
  };
  return {
    report: (address) =>
      reportOf(address, undefined, AbortSignal.timeout(timeoutMs), dial).catch(fail),
    describe: (address) =>
      describeServer(address, AbortSignal.timeout(timeoutMs), dial).catch(fail),
    setWeight: (address, weight) =>
      setWeight(address, weight, AbortSignal.timeout(timeoutMs), dial).catch(fail),
  };
}
