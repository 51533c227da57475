import type { Dial } from '../../../packages/client/src/internal.ts';
import { describeServer, reportOf, setWeight } from '../../admin/cluster.ts';
import { DqliteError } from '../../base/errors.ts';
import type { MemberRequests } from '../../gateway/ports/cluster-view.ts';
import type { Report } from '../../protocol/report.ts';

const timeoutMs = 2000;

/** Implements `MemberRequests` with one connection for each request. */
export function memberRequests(
  dial: Dial,
  onReport: (report: Report) => Promise<unknown>,
): MemberRequests {
  const fail = ({ message }: Error): never => {
    throw DqliteError.of('memberUnreachable', message);
  };
  return {
    report: async (address) => {
      const signal = AbortSignal.timeout(timeoutMs);
      const report = await reportOf(address, undefined, signal, dial).catch(fail);
      onReport(report).catch(() => {});
      return report;
    },
    describe: (address) =>
      describeServer(address, AbortSignal.timeout(timeoutMs), dial).catch(fail),
    setWeight: (address, weight) =>
      setWeight(address, weight, AbortSignal.timeout(timeoutMs), dial).catch(fail),
  };
}
