import { escaped } from '../../base/terminal-text.ts';
import type { ClusterOverview, MemberOverview } from '../../operations/observe/cluster-overview.ts';
import type { Condition } from '../../operations/observe/condition-table.ts';
import { duration } from '../duration.ts';
import { textTable } from './table.ts';

/** The whole cluster as text: who leads, who lags, who does not reach whom, and what to do next. */
export function clusterText({
  advice,
  cluster,
  conditions = [],
  leader,
  members,
  survives,
}: ClusterOverview): string {
  const name = cluster === undefined ? 'cluster' : `cluster ${cluster}`;
  const led = leader === undefined ? 'nobody leads' : `${escaped(leader.address)} leads`;
  const rows = members.map((member) => [
    String(member.id),
    member.address,
    member.isWitness ? `${member.role} (witness)` : member.role,
    stateText(member),
    member.lag === undefined ? '-' : String(member.lag),
    member.behindMs === undefined ? '-' : duration(member.behindMs),
    member.cannotReach.join(', ') || '-',
  ]);
  const heads = ['ID', 'ADDRESS', 'ROLE', 'STATE', 'LAG', 'BEHIND FOR', 'CANNOT REACH'];
  const table = members.length === 0 ? '' : textTable(heads, rows);
  const next = advice.length === 0 ? ['nothing: all is well'] : advice;
  const steps = next.map((line) => `next: ${escaped(line)}\n`).join('');
  return `${name}: ${led}, ${survivalText(survives, members)}\n${table}${witnessText(members)}${conditions.map(conditionText).join('')}${steps}`;
}

function conditionText({ address, cause, name, severity }: Condition): string {
  const place = address === undefined ? '' : ` on ${address}`;
  return `${escaped(`${severity.toUpperCase()} ${name}${place}: ${cause}`)}\n`;
}

/** A witness counts for the majority, but cannot take the place of a server. */
function witnessText(members: readonly MemberOverview[]): string {
  if (!members.some(({ isWitness }) => isWitness)) return '';
  const others = members
    .filter(({ isWitness }) => !isWitness)
    .map(({ address }) => escaped(address));
  return `a witness votes and keeps the data, but serves no clients: they need a majority of the voters, and ${others.join(' or ')}\n`;
}

function stateText({ answers, isEmpty, state = 'answers' }: MemberOverview): string {
  if (answers) return state;
  return isEmpty ? 'HAS NO DATA' : 'NO ANSWER';
}

function survivalText(survives: number | undefined, members: readonly MemberOverview[]): string {
  if (members.length === 0) return 'no members are known';
  if (survives === undefined) return 'writes are not possible now';
  const count = survives === 0 ? 'no loss of a voter' : `the loss of ${survives} more`;
  return `survives ${count}`;
}
