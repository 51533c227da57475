import {
  acceptErasure,
  confirmErasure,
  refuseIfRepeated,
  refuseIfStarting,
} from '../archive/erasure/acceptance.ts';
import {
  type ArchivedDatabase,
  type FoundTenure,
  findDatabases,
  linkedWith,
  type State,
} from '../archive/erasure/archived-databases.ts';
import { untilCaughtUp } from '../archive/erasure/catch-up.ts';
import { finishErasures, pendingErasures } from '../archive/erasure/erasure-pass.ts';
import type { Archive } from '../archive/format/archive.ts';
import type { StoredErasure } from '../archive/format/erasure.ts';
import { findArchive } from '../archive/format/find-archive.ts';
import { type Holder, holderOf } from '../archive/format/holder.ts';
import { isPending, numberOf, textOf } from '../archive/format/names.ts';
import { unlessInaccessible } from '../archive/format/packing.ts';
import { restorableRanges } from '../archive/restore/periods.ts';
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
  readonly keepFormerNames?: boolean;
  readonly clusterGone?: boolean;
}

const lagAdvice =
  'no server has confirmed that the archive has the latest writes, which may hold a later database of the same name: run the command again once backups work, or pass --cluster-gone if the cluster is gone for good';

const remains = [
  'in this archive: the name, size and settings, and the time and hash of each commit',
  'data under the name of a copy, or in another archive',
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
    let isWarned = false;
    progress.show('waiting for the latest writes to be archived');
    const hurry = async (holder: Holder): Promise<void> => {
      const problem = await flushWriter(holder, options);
      if (problem === undefined || isWarned) return;
      isWarned = true;
      progress.clear();
      say(
        terminal,
        `warning: the cluster was not asked to archive its latest writes (${problem}), so this may take minutes: to avoid that, pass --servers and your credentials`,
      );
    };
    const isCurrent = options.clusterGone || (await untilCaughtUp(archive, nodeClock, hurry));
    progress.show('reading the archive');
    const holder = await holderOf(archive);
    // A timeline that has lost its record would pass for an abandoned one, and be removed.
    for (const one of await archive.unpublishedTimelines())
      await one.repairStart(Date.now()).catch(unlessInaccessible);
    const timelines = await archive.timelines();
    const listed = (await findDatabases(timelines, names, nodeClock)).map(listedOf);
    progress.end();
    if (listed.length > 0) await print(terminal, tableOf(listed, await pendingErasures(archive)));
    refuseUnlessDropped(names, listed, isCurrent, archive);
    const chosen = choose(names, listed, options);
    const spared = (end: 'from' | 'to'): Listed[] =>
      linkedWith(chosen, listed, [end]).filter((one) => survives(one, chosen));
    const [former, later] = [spared('from'), spared('to')];
    if (former.length > 0 && !options.keepFormerNames) {
      throw refusal(
        `the data seems to have been renamed from ${quotedNames(former)}, and could still be restored from there: add each former name to the command, or pass --keep-former-names`,
      );
    }
    const leftovers = [
      ...former.map((one) => `the data under its former name ${quotedNames([one])}`),
      ...later.map((one) => `the data under its new name ${quotedNames([one])}`),
      ...(await withUnknownOrigin(archive, chosen)).map(
        (one) =>
          `any data from before a rename to ${quotedNames([one])}, whose creation the archive does not show`,
      ),
    ];
    const found = chosen.flatMap(({ scratches, tenures }) => [...tenures, ...scratches]);
    const scratch = found.find(({ state }) => state === 'live');
    if (scratch !== undefined) {
      const command = `dqlited database drop ${shellWord(textOfName(scratch.tenure.name))}`;
      throw new UsageError(
        `nothing was erased, because an import has left a copy: run \`${command}\``,
      );
    }
    if (found.some(({ state }) => state !== 'erased')) {
      await confirmErasing(terminal, options, chosen, later);
      if (isCurrent && !options.clusterGone) await refuseIfStarting(archive);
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
    await removeBytes(archive, found, terminal, progress);
    progress.end();
    await refuseIfRepeated(await archive.allTimelines(), timelines, found);
    await confirmErasure(archive, found, holder);
    if (archive.store.keepsVersions) leftovers.push(oldVersionsIn(archive));
    say(terminal, 'what remains:');
    for (const what of [...leftovers, ...remains]) say(terminal, `- ${what}`);
    if (!isCurrent) throw new Failure(`erased ${countOf(chosen)}, but ${lagAdvice}`);
    const verdict =
      leftovers.length > 0
        ? ', but see above for where the data may remain'
        : ': a final check of the archive found nothing left';
    say(terminal, `erased ${countOf(chosen)}${verdict}`);
  } finally {
    progress.end();
  }
}

/** Returns the databases that first appear after a part of the archive that cannot be read. */
async function withUnknownOrigin(archive: Archive, chosen: readonly Listed[]): Promise<Listed[]> {
  const [{ fromMs = Number.POSITIVE_INFINITY } = {}] = await restorableRanges(archive);
  return chosen.filter(({ tenures }) => {
    const { isOriginUnclear, tenure } = tenures[0] as FoundTenure;
    const isCreationSeen = tenures.some((one) => one.tenure.isCreated);
    return isOriginUnclear || (!isCreationSeen && tenure.seenMs > fromMs);
  });
}

function oldVersionsIn({ cluster }: Archive): string {
  return `the data in old versions of objects, which this bucket keeps: delete the noncurrent versions in the archive's directory ${cluster}/, or let a lifecycle rule expire them`;
}

function listedOf(database: ArchivedDatabase): Listed {
  const last = database.tenures.at(-1) as FoundTenure;
  const { state, tenure } = database.tenures.findLast((one) => one.state !== 'erased') ?? last;
  const newName = tenure.renames?.find(({ from }) => from === database.name)?.to ?? '';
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
      isErasing ? 'erasing' : `${state}${state === 'renamed' ? ` to ${newName}` : ''}`,
      id,
    ];
  });
  return textTable(['DATABASE', 'CREATED', 'DROPPED', 'STATE', 'ID'], rows);
}

function refusal(cause: string): UsageError {
  return new UsageError(`nothing was erased, because ${cause}`);
}

/** @param isCurrent false if the archive may be behind, and so may be the one at fault */
function refuseUnlessDropped(
  names: readonly string[],
  listed: readonly Listed[],
  isCurrent: boolean,
  archive: Archive,
): void {
  for (const name of names) {
    const [text, all] = [textOfName(name), listed.filter((one) => one.name === name)];
    if (all.some(({ state }) => state !== 'live')) continue;
    if (!isCurrent)
      throw new Failure(
        `nothing was erased: the archive shows no drop of "${text}", and ${lagAdvice}`,
      );
    const versions = archive.store.keepsVersions ? `, which leaves ${oldVersionsIn(archive)}` : '';
    throw refusal(
      all.length === 0
        ? `the archive has no database "${text}": the name is wrong, or its backups have expired${versions}`
        : `the database "${text}" is live: run \`dqlited database drop ${shellWord(text)}\` first, or \`dqlited backup snapshot\` if you already have`,
    );
  }
}

/** @throws UsageError unless it is clear for each name which of its dropped databases are meant */
function choose(
  names: readonly string[],
  listed: readonly Listed[],
  { allDropped = false, id: ids = [] }: EraseOptions,
): Listed[] {
  const dropped = listed.filter(({ name, state }) => names.includes(name) && state !== 'live');
  const stray = ids.find((id) => !dropped.some((one) => one.id === id));
  if (stray !== undefined) throw refusal(`none of these dropped databases has the ID "${stray}"`);
  const countFor = (name: string): number => listed.filter((one) => one.name === name).length;
  const meant = dropped.filter(
    ({ id, name }) => allDropped || ids.includes(id) || countFor(name) === 1,
  );
  // A former name that is listed too stands for the database that was renamed.
  const former = linkedWith(meant, listed, ['from']);
  const chosen = dropped.filter((one) => meant.includes(one) || former.includes(one));
  for (const one of chosen.filter(({ id }) => !ids.includes(id))) {
    const isGone = !linkedWith([one], listed, ['to']).some((later) => survives(later, chosen));
    const doubt = one.state === 'renamed' && isGone ? undefined : doubtAbout(one);
    if (doubt !== undefined) throw refusal(`${doubt}, pass --id ${one.id}`);
  }
  const open = names.find((name) => !chosen.some((one) => one.name === name));
  if (open === undefined) return chosen;
  throw refusal(
    `the name "${textOfName(open)}" has had ${countFor(open)} databases: choose with --id, or pass --all-dropped`,
  );
}

function survives(database: Listed, chosen: readonly Listed[]): boolean {
  return database.state !== 'erased' && !chosen.includes(database);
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
  later: readonly Listed[],
): Promise<void> {
  const warning = [
    `This erases ${countOf(chosen)} from the archive, and cannot be undone.`,
    ...later.map((one) => `${quotedNames([one])} loses its restore points from before the rename.`),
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

/** Finishes these erasures, and any other that is pending. */
async function removeBytes(
  archive: Archive,
  found: readonly FoundTenure[],
  terminal: Terminal,
  progress: StepProgress,
): Promise<void> {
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

function quotedNames(databases: readonly Listed[]): string {
  return databases.map(({ name }) => `"${escaped(textOfName(name))}"`).join(', ');
}

function countOf([first, ...others]: readonly Listed[]): string {
  if (others.length > 0 || first === undefined) return `${others.length + 1} databases`;
  return `the database ${quotedNames([first])}`;
}
