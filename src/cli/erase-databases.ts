import { acceptErasure, refuseIfRepeated, untilErasable } from '../archive/erasure/acceptance.ts';
import {
  type ArchivedDatabase,
  type FoundTenure,
  findDatabases,
  type State,
} from '../archive/erasure/archived-databases.ts';
import { untilCaughtUp } from '../archive/erasure/catch-up.ts';
import { finishErasures, pendingErasures } from '../archive/erasure/erasure-pass.ts';
import type { Archive } from '../archive/format/archive.ts';
import type { StoredErasure } from '../archive/format/erasure.ts';
import { findArchive } from '../archive/format/find-archive.ts';
import { holderOf } from '../archive/format/holder.ts';
import { isPending, numberOf, textOf, writerName } from '../archive/format/names.ts';
import { unlessInaccessible } from '../archive/format/packing.ts';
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
import { flushWriter, type NotifyOptions, notifyWriter } from './notify-writer.ts';
import { StepProgress } from './output/step-progress.ts';
import { textTable } from './output/table.ts';
import { print, say, type Terminal } from './output/terminal.ts';

export interface EraseOptions extends ArchiveOptions, ConfirmOptions, NotifyOptions {
  readonly id?: readonly string[];
  readonly allDropped?: boolean;
}

/** A bucket rejects requests from a clock that is further off than this. */
const maxSkewMs = 900_000;

const remains = [
  'in this archive: the name, size and settings, and the time and hash of each commit',
  'data under another name (a copy, or before or after a rename), or in another archive',
  "data on the servers' disks, unless `dqlited cluster compact` has run since the drop",
];

/** A database as the command lists it. */
interface Listed extends ArchivedDatabase {
  readonly state: State;
  readonly newName: string;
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
    const beforeMs = Date.now();
    let isWarned = false;
    progress.show('waiting for the latest writes to be archived');
    await untilCaughtUp(archive, beforeMs, nodeClock, async (holder) => {
      const problem = await flushWriter(holder, options);
      if (problem === undefined || isWarned) return;
      isWarned = true;
      progress.clear();
      say(
        terminal,
        `warning: the cluster was not asked to archive its latest writes (${problem}), so this may wait for its --backup-interval: to avoid that, pass --servers and your credentials`,
      );
    });
    progress.show('reading the archive');
    // A timeline that has lost its record would pass for an abandoned one, and be removed.
    for (const one of await archive.unpublishedTimelines())
      await one.repairStart(Date.now()).catch(unlessInaccessible);
    const { listed, timelines } = await listAfterLatestDrops(archive, names, beforeMs);
    progress.end();
    if (listed.length > 0) await print(terminal, tableOf(listed, await pendingErasures(archive)));
    const chosen = choose(names, listed, options);
    const found = chosen.flatMap(({ scratches, tenures }) => [...tenures, ...scratches]);
    const scratch = found.find(({ state }) => state === 'live');
    if (scratch !== undefined) {
      const command = `dqlited database drop ${shellWord(textOfName(scratch.tenure.name))}`;
      throw new UsageError(
        `nothing was erased, because an import has left a copy: run \`${command}\``,
      );
    }
    if (found.some(({ state }) => state !== 'erased')) {
      await confirmErasing(terminal, options, chosen);
      // The obstacle is too long for a line that is redrawn, and becomes the error if it lasts.
      await untilErasable(archive, nodeClock, () =>
        progress.show('checking whether the cluster is still running'),
      );
      await refuseIfRepeated(await archive.timelines(), timelines, found);
      await acceptErasure(archive, timelines, found);
      progress.end();
      say(terminal, `accepted: ${countOf(chosen)} can no longer be restored`);
    }
    const problem = await notifyWriter(archive, options);
    if (problem !== undefined) {
      say(
        terminal,
        `warning: the cluster was not notified (${problem}), so its audit record may come up to 30 minutes late: to avoid that, pass --servers and your credentials`,
      );
    }
    const acceptedMs = await removeBytes(archive, found, terminal, progress);
    progress.end();
    await refuseIfRepeated(await archive.allTimelines(), timelines, found);
    say(terminal, 'what remains:');
    const renamed = newNamesOf(chosen).map((name) => `the data under its new name "${name}"`);
    for (const what of [...renamed, ...remains]) say(terminal, `- ${what}`);
    const { cluster, store } = archive;
    if (await store.keepsOldVersions?.(cluster, writerName(cluster), acceptedMs + maxSkewMs)) {
      throw new Failure(
        `the data remains in old versions of objects, because the bucket has versioning or a lock: delete the noncurrent versions under ${options.from}/${cluster}, or let them expire, and run this command again with credentials that may list versions`,
      );
    }
    say(terminal, `erased ${countOf(chosen)}: a final check of the archive found nothing left`);
  } finally {
    progress.end();
  }
}

/** Lists the databases. A drop from just before the command may still be on its way to the archive. */
async function listAfterLatestDrops(
  archive: Archive,
  names: readonly string[],
  beforeMs: number,
): Promise<{ listed: Listed[]; timelines: Timeline[] }> {
  const list = async (): Promise<{ listed: Listed[]; timelines: Timeline[] }> => {
    const timelines = await archive.timelines();
    const databases = await findDatabases(timelines, names, nodeClock);
    return { timelines, listed: databases.map(listedOf) };
  };
  const end = async (): Promise<number> => (await (await archive.newestTimeline()).end()).index;
  const [endBefore, first] = [await end(), await list()];
  const isSettled = (name: string): boolean =>
    (first.listed.findLast((one) => one.name === name)?.state ?? 'live') !== 'live';
  if (names.every(isSettled) || (await holderOf(archive))?.released) return first;
  await planRestore(archive, { beforeMs, nowMs: Date.now() }, nodeClock).catch(() => {});
  return (await end()) === endBefore ? first : list();
}

function listedOf(database: ArchivedDatabase): Listed {
  const last = database.tenures.at(-1) as FoundTenure;
  const { newName = '', state } =
    database.tenures.findLast((one) => one.state !== 'erased') ?? last;
  const id = textOfId({ timeline: numberOf(last.timeline.name), index: last.tenure.until });
  return {
    ...database,
    state,
    newName: escaped(textOfName(newName)),
    id: state === 'live' ? '' : id,
  };
}

function tableOf(listed: readonly Listed[], pending: readonly string[]): string {
  const rows = listed.map(({ id, name, newName, state, tenures }) => {
    const [first, last] = [tenures[0], tenures.at(-1)] as [FoundTenure, FoundTenure];
    const [{ isCreated, seenMs }, { untilMs }] = [first.tenure, last.tenure];
    const ended =
      state === 'live' || seenMs === 0 ? '' : `after timeline ${numberOf(last.timeline.name)}`;
    const isErasing = state === 'erased' && pending.includes(textOfName(name));
    return [
      escaped(textOfName(name)),
      seenMs === 0 ? '' : `${isCreated ? '' : 'by '}${textOf(seenMs)}`,
      untilMs === undefined ? ended : textOf(untilMs),
      isErasing ? 'erasing' : `${state}${newName && ` to ${newName}`}`,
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
    if (all.length === 0)
      throw refusal(
        `the archive has no database "${text}": the name is wrong, or its backups have expired`,
      );
    if (dropped.length === 0) {
      throw refusal(
        `the database "${text}" is live: run \`dqlited database drop ${shellWord(text)}\` first, or \`dqlited backup snapshot\` if you already have`,
      );
    }
    const isAll = allDropped || all.length === 1;
    const chosen = dropped.filter(({ id }) => isAll || ids.includes(id));
    for (const one of chosen.filter(({ id }) => !ids.includes(id))) {
      const doubt = doubtAbout(one);
      if (doubt !== undefined) throw refusal(`${doubt}, pass --id ${one.id}`);
    }
    if (chosen.length > 0) return chosen;
    throw refusal(
      `the name "${text}" has had ${all.length} databases: choose with --id, or pass --all-dropped`,
    );
  });
}

/** Returns why a database is erased only by its ID. A live database may lose its past with it. */
function doubtAbout({ name, newName, state }: Listed): string | undefined {
  const text = textOfName(name);
  if (state === 'renamed')
    return `"${text}" was renamed to "${newName}": to erase only its restore points from before the rename`;
  if (state === 'unclear')
    return `the archive does not show whether "${text}" was dropped or renamed: to erase it in either case`;
  if (state === 'unknown')
    return `the archive has no database "${text}", unless it is in a damaged object: to remove all damaged objects`;
  return undefined;
}

async function confirmErasing(
  terminal: Terminal,
  options: ConfirmOptions,
  chosen: readonly Listed[],
): Promise<void> {
  const warning = [
    `This erases ${countOf(chosen)} from the archive, and cannot be undone.`,
    ...newNamesOf(chosen).map(
      (name) => `"${name}" loses its restore points from before the rename.`,
    ),
  ].join(' ');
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
  const isDue = (one: StoredErasure): boolean =>
    isPending(one) || one.tenures.some(({ name }) => names.has(name));
  return finishErasures(archive, await archive.timelines(), isDue, {
    onObject: (number, sweep, done, total) =>
      progress.show(
        `timeline ${number}: ${sweep === 1 ? 'erasing from' : 'checking'} object ${done + 1} of ${total}`,
      ),
    onDamage(what) {
      progress.clear();
      say(terminal, `warning: removed a damaged object that may have held the data (${what})`);
    },
  });
}

function newNamesOf(chosen: readonly Listed[]): string[] {
  return chosen.map(({ newName }) => newName).filter((name) => name !== '');
}

function countOf([first, ...others]: readonly Listed[]): string {
  if (others.length > 0 || first === undefined) return `${others.length + 1} databases`;
  return `the database "${escaped(textOfName(first.name))}"`;
}
