import { DqliteError } from '../../../base/errors.ts';
import type { MemberRequests } from '../../../gateway/ports/cluster-view.ts';
import { describeServer, reportOf, setWeight } from '../../../wire/queries/cluster.ts';
import type { Dial } from '../../../wire/socket.ts';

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
