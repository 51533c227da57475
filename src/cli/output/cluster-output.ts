import type { Member } from '../../admin/cluster.ts';
import type { MemberLog } from '../../protocol/responses.ts';
import { duration } from '../duration.ts';
import { textTable } from './table.ts';

/** What `cluster list` shows of a member, besides id, address and role. */
export interface MemberDetails {
  readonly reachable: boolean;
  readonly failureDomain: bigint | undefined;
  readonly weight: bigint | undefined;
  /** The state of the member's log, from the leader. Undefined for a spare, and when the leader is a C server. */
  readonly log: MemberLog | undefined;
}

/** The members as a table, which marks the leader. Under it: a sentence for each member that does not follow the leader. */
export function memberTable(
  leader: string,
  members: readonly Member[],
  details?: readonly MemberDetails[],
): string {
  const withLog = details?.some(({ log }) => log !== undefined) === true;
  const more = [
    ...(details === undefined ? [] : ['REACHABLE']),
    ...(withLog ? ['FOLLOWS', 'LAST INDEX', 'LAG', 'ANSWERED'] : []),
    ...(details === undefined ? [] : ['DOMAIN', 'WEIGHT']),
  ];
  const rows = members.map((member, i) => {
    const isLeader = member.address === leader;
    const known = details?.[i];
    const start = [
      String(member.id),
      member.address,
      isLeader ? `${member.role} (leader)` : member.role,
    ];
    if (known === undefined) return start;
    return [
      ...start,
      known.reachable ? 'yes' : 'no',
      ...(withLog ? logCells(known.log, isLeader) : []),
      shown(known.failureDomain),
      shown(known.weight),
    ];
  });
  const table = textTable(['ID', 'ADDRESS', 'ROLE', ...more], rows);
  const logs = members.map((member, i) => ({ ...details?.[i]?.log, ...member }));
  return table + problemLines(logs);
}

/** An empty line, and a sentence for each member that does not follow the leader. Empty when all members follow. */
function problemLines(
  members: readonly {
    readonly id: bigint;
    readonly address: string;
    readonly followedMs?: number | undefined;
    readonly problem?: string | undefined;
  }[],
): string {
  const lines = members
    .filter(({ problem = '' }) => problem !== '')
    .map(({ id, address, followedMs = 0, problem }) => {
      return `server ${id} at ${address} has acknowledged nothing for ${duration(followedMs)}: ${problem}\n`;
    });
  return lines.length === 0 ? '' : `\n${lines.join('')}`;
}

function logCells(log: MemberLog | undefined, isLeader: boolean): string[] {
  if (log === undefined) return ['-', '-', '-', '-'];
  const answered = isLeader ? '-' : `${duration(log.answeredMs)} ago`;
  return [log.problem === '' ? 'yes' : 'no', String(log.lastIndex), String(log.lag), answered];
}

function shown(value: bigint | number | undefined): string {
  return value === undefined ? '-' : String(value);
}
