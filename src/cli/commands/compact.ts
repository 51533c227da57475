import type { Command } from 'commander';
import { compactCluster, compactionRounds } from '../../admin/compaction.ts';
import { Failure } from '../../base/errors.ts';
import { escaped } from '../../base/terminal-text.ts';
import type { MemberCompaction } from '../../protocol/compaction.ts';
import { say, type Terminal } from '../output/terminal.ts';
import { type ServersOptions, withServers } from '../shared-options.ts';

/** Long enough for another server to take over the archive. */
const timeoutMs = 60_000;
/** Most members wait for a moment, such as for the archive, which is not worth a message. */
const quietMs = 10_000;

/** Adds `dqlited cluster compact`. */
export function addCompactCommand(cluster: Command, terminal: Terminal): void {
  const command = cluster
    .command('compact')
    .description("remove deleted data from every member's log, snapshots and checkpoint")
    .addHelpText(
      'after',
      `
Run it after \`dqlited database vacuum\`. Each member writes its data out again while writes continue. The command lists
where deleted data remains, such as in the backups, and fails if a member did not finish. --timeout limits how long it
waits for a member that makes no progress.

Example:
  dqlited cluster compact --servers 10.0.0.1:9001`,
    );
  withServers(command, timeoutMs).action(async ({ dial, servers, timeout }: ServersOptions) => {
    const round = await compactionRounds(servers, dial, timeout);
    const members = await compactCluster(round, timeout, reporter(terminal));
    for (const { address, state } of members) {
      if (state === 'done')
        say(terminal, `${escaped(address)} has dropped its earlier log and snapshots`);
    }
    for (const line of remainsLines(members)) say(terminal, escaped(line));
    const unfinished = members
      .filter(({ state }) => state !== 'done')
      .map(({ address, problem }) => `${address} did not finish: ${problem}`);
    if (unfinished.length > 0) throw new Failure(escaped(unfinished.join('; ')));
  });
}

/** Returns a function that reports each member's problem once it has lasted for a while. */
function reporter(terminal: Terminal): (members: readonly MemberCompaction[]) => void {
  const problems = new Map<string, { readonly problem: string | undefined; reportAt: number }>();
  return (members) => {
    for (const { address, id, problem, state } of members) {
      const last = problems.get(id);
      if (last === undefined || last.problem !== problem) {
        problems.set(id, { problem, reportAt: performance.now() + quietMs });
      } else if (state === 'waiting' && performance.now() >= last.reportAt) {
        say(terminal, escaped(`waiting for ${address}: ${problem}`));
        last.reportAt = Number.POSITIVE_INFINITY;
      }
    }
  };
}

function remainsLines(members: readonly MemberCompaction[]): string[] {
  const feeds = members.flatMap(({ remains }) => remains?.feeds ?? []);
  const archives = members.flatMap(({ remains }) => remains?.archive ?? []);
  const until = (all: readonly { readonly untilMs: number }[]): string =>
    `until about ${new Date(Math.max(...all.map(({ untilMs }) => untilMs))).toISOString().slice(0, 16)}Z`;
  const places = [];
  if (feeds.length > 0) {
    const names = [...new Set(feeds.flatMap(({ examples }) => examples))];
    const more = feeds.some(({ count, examples }) => count > examples.length) ? ' and others' : '';
    places.push(`the change feed of ${names.join(', ')}${more}, ${until(feeds)} (--changes-keep)`);
  }
  if (archives.length > 0) {
    const locations = [...new Set(archives.map(({ to }) => to))].join(', ');
    places.push(
      `the archive in ${locations}, ${until(archives)} (--backup-keep); \`dqlited backup erase\` removes a dropped database sooner`,
    );
  }
  for (const { address, remains } of members) {
    for (const path of remains?.setAside ?? [])
      places.push(`${path} on ${address}, until you delete it`);
  }
  if (places.length > 0) return places.map((place) => `earlier data remains in ${place}`);
  const isComplete = members.every(({ state }) => state === 'done');
  return isComplete
    ? ['no earlier data remains in a change feed, an archive or files that were set aside']
    : [];
}
