import type { Dial } from '../../../packages/client/src/internal.ts';
import { describeServer, setWeight } from '../../admin/cluster.ts';
import { DqliteError } from '../../base/errors.ts';
import type { MemberRequests } from '../../gateway/ports/cluster-view.ts';

const timeoutMs = 2000;

/** Implements `MemberRequests` with requests that C servers also understand. */
export function memberRequests(dial: Dial): MemberRequests {
  const fail = ({ message }: Error): never => {
    throw DqliteError.of('memberUnreachable', message);
  };
  return {
    describe: (address) =>
      describeServer(address, AbortSignal.timeout(timeoutMs), dial).catch(fail),
    setWeight: (address, weight) =>
      setWeight(address, weight, AbortSignal.timeout(timeoutMs), dial).catch(fail),
  };
}
