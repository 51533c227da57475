import { acceptErasure, refuseIfRepeated, untilErasable } from '../archive/erasure/acceptance.ts';
import {
  type ArchivedDatabase,
  type FoundTenure,
  findDatabases,
  isLive,
} from '../archive/erasure/archived-databases.ts';
import { finishErasures, pendingErasures } from '../archive/erasure/erasure-pass.ts';
import type { Archive } from '../archive/format/archive.ts';
import { findArchive } from '../archive/format/find-archive.ts';
import { holderOf } from '../archive/format/holder.ts';
import { isPending, numberOf, textOf, writerName } from '../archive/format/names.ts';
import type { Timeline } from '../archive/format/timeline.ts';
import { planRestore } from '../archive/restore/restore-plan.ts';
import { Failure, UsageError } from '../base/errors.ts';
import { shellWord } from '../base/shell-word.ts';
import { escaped } from '../base/terminal-text.ts';
import { nameOfText, textOfName } from '../protocol/kinds.ts';
import { nodeClock } from '../runtime/process/node-clock.ts';
import { textOfId } from '../undo/commit-id.ts';
import { type ArchiveOptions, archiveLocationOf } from './archive-options.ts';
import { type ConfirmOptions, confirm, wouldAsk } from './confirm.ts';
import { StepProgress } from './output/step-progress.ts';
import { textTable } from './output/table.ts';
import { print, say, type Terminal } from './output/terminal.ts';

export interface EraseOptions extends ArchiveOptions, ConfirmOptions {
  readonly id?: readonly string[];
  readonly allDropped?: boolean;
}

/** A bucket rejects requests from a clock that is further off than this. */
const maxSkewMs = 900_000;

const remains = [
  'the names, sizes and settings of these databases, and the times and hashes of their commits',
  'their copies, and their data under a former name or in the archive of another cluster',
  "their data on the servers' disks, unless `dqlited cluster compact` has run since the drop",
];

/** A database as the command lists it. */
interface Listed extends ArchivedDatabase {
  readonly state: 'live' | 'dropped' | 'erased';
  /** The commit that dropped it, or else the first that the archive shows without it. */
  readonly id: string;
}

/** Runs `dqlited backup erase`. */
export async function eraseDatabases(
  terminal: Terminal,
  given: readonly string[],
  options: EraseOptions,
): Promise<void> {
  const archive = await findArchive(archiveLocationOf(options, terminal), options.cluster);
  const names = [...new Set(given.map(nameOfText))];
  const progress = new StepProgress(terminal);
  try {
    progress.show('reading the archive');
    const { listed, timelines } = await listAfterLatestDrops(archive, names);
    progress.end();
    if (listed.length > 0) await print(terminal, tableOf(listed, await pendingErasures(archive)));
    const chosen = choose(names, listed, options);
    const found = chosen.flatMap(({ scratches, tenures }) => [...tenures, ...scratches]);
    const scratch = found.find((one) => isLive(one, timelines.at(-1)));
    if (scratch !== undefined) {
      const command = `dqlited database drop ${shellWord(textOfName(scratch.tenure.name))}`;
      throw new UsageError(
        `nothing was erased, because an import has left a copy: run \`${command}\``,
      );
    }
    if (found.some(({ isErased }) => !isErased)) {
      await confirmErasing(terminal, options, chosen);
      await untilErasable(archive, nodeClock, (obstacle) =>
        progress.show(`waiting to see whether the cluster has stopped; if not, ${obstacle}`),
      );
      await refuseIfRepeated(await archive.timelines(), timelines, found);
      await acceptErasure(archive, timelines, found);
      progress.end();
      say(terminal, `accepted: ${countOf(chosen)} can no longer be restored`);
    }
    const acceptedMs = await removeBytes(archive, found, terminal, progress);
    progress.end();
    await refuseIfRepeated(await archive.allTimelines(), timelines, found);
    for (const what of remains) say(terminal, `what remains: ${what}`);
    const { cluster, store } = archive;
    if (await store.keepsOldVersions?.(cluster, writerName(cluster), acceptedMs + maxSkewMs)) {
      throw new Failure(
        `the data remains in old versions of objects, because the bucket has versioning or a lock: delete the noncurrent versions under ${options.from}/${cluster}, or let them expire, and run this command again with credentials that may list versions`,
      );
    }
    say(terminal, `erased ${countOf(chosen)}: a read-back of the archive found nothing left`);
  } finally {
    progress.end();
  }
}

/** Lists the databases. A drop from just before the command may still be on its way to the archive. */
async function listAfterLatestDrops(
  archive: Archive,
  names: readonly string[],
): Promise<{ listed: Listed[]; timelines: Timeline[] }> {
  const beforeMs = Date.now();
  const list = async (): Promise<{ listed: Listed[]; timelines: Timeline[] }> => {
    const timelines = await archive.timelines();
    const databases = await findDatabases(timelines, names, nodeClock);
    return { timelines, listed: databases.map((one) => listedOf(one, timelines.at(-1))) };
  };
  const end = async (): Promise<number> => (await (await archive.newestTimeline()).end()).index;
  const [endBefore, first] = [await end(), await list()];
  const isSettled = (name: string): boolean =>
    ['dropped', 'erased'].includes(first.listed.findLast((one) => one.name === name)?.state ?? '');
  if (names.every(isSettled) || (await holderOf(archive))?.released) return first;
  await planRestore(archive, { beforeMs, nowMs: Date.now() }, nodeClock).catch(() => {});
  return (await end()) === endBefore ? first : list();
}

function listedOf(database: ArchivedDatabase, newest: Timeline | undefined): Listed {
  const last = database.tenures.at(-1) as FoundTenure;
  if (isLive(last, newest)) return { ...database, state: 'live', id: '' };
  const state = database.tenures.every(({ isErased }) => isErased) ? 'erased' : 'dropped';
  const id = textOfId({ timeline: numberOf(last.timeline.name), index: last.tenure.until });
  return { ...database, state, id };
}

function tableOf(listed: readonly Listed[], pending: readonly string[]): string {
  const rows = listed.map(({ id, name, state, tenures }) => {
    const [first, last] = [tenures[0], tenures.at(-1)] as [FoundTenure, FoundTenure];
    const { untilMs } = last.tenure;
    const ended = state === 'live' ? '' : `after timeline ${numberOf(last.timeline.name)}`;
    return [
      escaped(textOfName(name)),
      `${first.tenure.isCreated ? '' : 'by '}${textOf(first.tenure.seenMs)}`,
      untilMs === undefined ? ended : textOf(untilMs),
      state === 'erased' && pending.includes(textOfName(name)) ? 'erasing' : state,
      id,
    ];
  });
  return textTable(['DATABASE', 'CREATED', 'DROPPED', 'STATE', 'ID'], rows);
}

/** @throws UsageError unless it is clear for each name which of its dropped databases are meant */
function choose(
  names: readonly string[],
  listed: readonly Listed[],
  { allDropped = false, id: ids = [] }: EraseOptions,
): Listed[] {
  const refusal = (cause: string): UsageError =>
    new UsageError(`nothing was erased, because ${cause}`);
  const stray = ids.find((id) => !listed.some((one) => one.state !== 'live' && one.id === id));
  if (stray !== undefined) throw refusal(`none of these dropped databases has the ID "${stray}"`);
  return names.flatMap((name) => {
    const text = textOfName(name);
    const all = listed.filter((one) => one.name === name);
    const dropped = all.filter(({ state }) => state !== 'live');
    if (all.length === 0) throw refusal(`the archive has no database "${text}"`);
    if (dropped.length === 0) {
      throw refusal(
        `the database "${text}" is live: drop it with \`dqlited database drop ${shellWord(text)}\` while the cluster is archiving, or run \`dqlited backup snapshot\` if the drop has yet to reach the archive`,
      );
    }
    const chosen = dropped.filter(({ id }) => allDropped || all.length === 1 || ids.includes(id));
    if (chosen.length > 0) return chosen;
    throw refusal(
      `the name "${text}" has had ${all.length} databases: choose with --id, or pass --all-dropped`,
    );
  });
}

async function confirmErasing(
  terminal: Terminal,
  options: ConfirmOptions,
  chosen: readonly Listed[],
): Promise<void> {
  const warning = `This erases ${countOf(chosen)} from the archive, and cannot be undone. A renamed database counts as dropped, and loses its restore points from before the rename.`;
  if (options.yes !== true && !wouldAsk(terminal, options))
    throw new UsageError(`nothing was erased: add --yes to erase ${countOf(chosen)} for good`);
  const [only] = chosen.length === 1 ? chosen : [];
  const question = { warning, declined: 'nothing was erased' };
  await confirm(terminal, options, {
    ...question,
    ...(only && { database: textOfName(only.name) }),
  });
}

/** Finishes these erasures, and any other that is pending. Returns when the last was accepted. */
async function removeBytes(
  archive: Archive,
  found: readonly FoundTenure[],
  terminal: Terminal,
  progress: StepProgress,
): Promise<number> {
  const names = new Set(found.map(({ tenure }) => tenure.name));
  let acceptedMs = 0;
  for (const timeline of await archive.timelines()) {
    const erasures = (await timeline.erasures()).filter(
      (one) => isPending(one) || one.tenures.some(({ name }) => names.has(name)),
    );
    acceptedMs = Math.max(acceptedMs, ...erasures.map((one) => one.acceptedMs));
    await finishErasures(archive, timeline, erasures, {
      onObject: (number, sweep, done, total) =>
        progress.show(
          `timeline ${number}: ${sweep === 1 ? 'erasing from' : 'reading back'} object ${done + 1} of ${total}`,
        ),
      onDamage(what) {
        progress.clear();
        say(terminal, `warning: removed a damaged object that may have held the data (${what})`);
      },
    });
  }
  return acceptedMs;
}

function countOf([first, ...others]: readonly Listed[]): string {
  if (others.length > 0 || first === undefined) return `${others.length + 1} databases`;
  return `the database "${escaped(textOfName(first.name))}"`;
}
