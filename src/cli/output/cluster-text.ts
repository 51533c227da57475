import { shellWord } from '../../base/shell-word.ts';
import { escaped } from '../../base/terminal-text.ts';
import type { ClusterOverview, MemberOverview } from '../../observe/cluster-overview.ts';
import type { Condition } from '../../observe/condition-table.ts';
import { failureText } from '../../observe/contact-steps.ts';
import { duration } from '../duration.ts';
import { bottleneckText } from './bottleneck-text.ts';
import { textTable } from './table.ts';

/** The next step for a cluster that needs no attention. */
export const allIsWell = 'nothing: all is well';

/**
 * Renders the cluster overview: the leader, lagging members, broken links and the next steps.
 * @param options the options with which suggested commands reach the cluster
 */
export function clusterText(
  { advice, bottlenecks = [], cluster, conditions, leader, members, survives }: ClusterOverview,
  options: readonly string[] = [],
): string {
  const name = cluster === undefined ? 'cluster' : `cluster ${cluster}`;
  const led = leader === undefined ? 'no leader' : `${escaped(leader.address)} leads`;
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
  const next = advice.length + bottlenecks.length === 0 ? [allIsWell] : advice;
  const limits = bottlenecks.map((one) => bottleneckText(one, options)).join('');
  const steps = next.map((line) => `next: ${escaped(withOptions(line, options))}\n`).join('');
  return `${name}: ${led}, ${survivalText(survives, members)}\n${table}${members.map(failuresText).join('')}${witnessText(members)}${conditions.map(conditionText).join('')}${steps}${limits}`;
}

/** Appends the connection options to the commands in a piece of advice that act on the cluster. */
function withOptions(advice: string, options: readonly string[]): string {
  return advice.replaceAll(/(?<=`)dqlited (backup snapshot|cluster) [^`]+/g, (command) =>
    [command, ...options.map(shellWord)].join(' '),
  );
}

/** Says at which step the attempts to reach a member, and its attempts to reach others, have failed. */
function failuresText({ address, cannotReach, failure, linkFailures }: MemberOverview): string {
  const lines = cannotReach.flatMap((other) => {
    const ofLink = linkFailures?.[other];
    return ofLink ? `${address} cannot reach ${other}: ${failureText(ofLink)}` : [];
  });
  if (failure !== undefined) lines.push(`no answer from ${address}: ${failureText(failure)}`);
  return lines.map((line) => `${escaped(line)}\n`).join('');
}

function conditionText({ address, cause, name, severity }: Condition): string {
  const location = address === undefined ? '' : ` on ${address}`;
  return `${escaped(`${severity.toUpperCase()} ${name}${location}: ${cause}`)}\n`;
}

/**
 * Returns a note that a witness counts toward the quorum but cannot serve clients in place of
 * another server.
 */
function witnessText(members: readonly MemberOverview[]): string {
  if (!members.some(({ isWitness }) => isWitness)) return '';
  const others = members
    .filter(({ isWitness }) => !isWitness)
    .map(({ address }) => escaped(address));
  if (others.length === 0) return 'a witness votes and keeps the data, but serves no clients\n';
  return `a witness votes and keeps the data, but serves no clients: they need a majority of the voters, and ${others.join(' or ')}\n`;
}

function stateText({ answers, isEmpty, isForeign, state = 'answers' }: MemberOverview): string {
  if (answers) return state;
  if (isForeign) return 'OTHER CLUSTER';
  return isEmpty ? 'HAS NO DATA' : 'NO ANSWER';
}

function survivalText(survives: number | undefined, members: readonly MemberOverview[]): string {
  if (members.length === 0) return 'no members are known';
  if (survives === undefined) return 'writes are not possible now';
  const count = survives === 0 ? 'no loss of a voter' : `the loss of ${survives} more`;
  return `survives ${count}`;
}
