import { knownProgress } from '../../observe/status-report.ts';
import type { MemberLog } from '../../protocol/responses.ts';
import type { Member } from '../../wire/queries/cluster.ts';
import { duration } from '../duration.ts';
import { textTable } from './table.ts';

/** What `cluster list` shows about a member, besides its id, address and role. */
export interface MemberDetails {
  readonly reachable: boolean;
  readonly failureDomain: bigint | undefined;
  readonly weight: bigint | undefined;
  /**
   * The member's replication progress according to the leader. Undefined for a spare, or if the
   * leader is a C server.
   */
  readonly log: MemberLog | undefined;
}

/**
 * Renders the members as a table that marks the leader, followed by a sentence for each member that
 * is not keeping up.
 */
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

/**
 * Returns a blank line and a sentence for each member that is not keeping up, or an empty string if
 * all are.
 */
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
  const lastResponse = isLeader ? '-' : `${duration(log.answeredMs)} ago`;
  const { lag, lastIndex } = knownProgress(log) ?? {};
  return [log.problem === '' ? 'yes' : 'no', shown(lastIndex), shown(lag), lastResponse];
}

function shown(value: bigint | number | undefined): string {
  return value === undefined ? '-' : String(value);
}
