import type { Server } from '../protocol/log.ts';
import type { MemberReport } from '../protocol/report.ts';
import { advisedCommand } from './condition-table.ts';

/** A member, with its report if it has given one. */
export interface ReportingMember extends Server {
  readonly report: MemberReport | undefined;
}

/**
 * Returns the next step if a standby keeps outdated voters from electing a leader, which they do only
 * with the support of every standby.
 */
export function adviceForStandbys(members: readonly ReportingMember[]): string | undefined {
  const voters = members.filter(({ role }) => role === 'voter');
  const standbys = members.filter(({ role }) => role === 'standby');
  const outdated = voters.filter(({ report }) => report?.isOutdated);
  if (outdated.length === 0 || voters.some(isSilent)) return undefined;
  const cause = `nothing can be written, because the data of ${addressesOf(outdated)} is an outdated copy`;
  const silent = standbys.filter(isSilent);
  if (silent.length > 0) {
    return `${cause}, and a standby may have newer writes: start ${addressesOf(silent)} with the existing data. If that data is lost, ${advisedCommand('no_leader', 'recover', '--help')} explains how to continue without it`;
  }
  const [newest] = [...voters, ...standbys].sort(byNewestLog);
  if (newest?.role !== 'standby') return undefined;
  const recover = advisedCommand('no_leader', 'recover', newest.report?.log?.directory ?? 'DIR');
  return `${cause}, and the standby ${newest.address} has newer writes. To continue with them, stop all servers, run ${recover} on ${newest.address} and start it. The others then rejoin with empty data directories and --join ${newest.address}`;
}

/** A member that has lost its log supports no election, just like one that is down. */
function isSilent({ report }: ReportingMember): boolean {
  return report === undefined || (report.awaitsAdmission === true && !report.isOutdated);
}

/** A member that does not report its log yet comes first, because that log may be the newest. */
function byNewestLog(a: ReportingMember, b: ReportingMember): number {
  const [first, second] = [a.report?.log, b.report?.log];
  if (first === undefined || second === undefined) return Number(!second) - Number(!first);
  return second.lastTerm - first.lastTerm || second.lastIndex - first.lastIndex;
}

function addressesOf(members: readonly ReportingMember[]): string {
  return members.map(({ address }) => address).join(' and ');
}
