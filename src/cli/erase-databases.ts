import {
  acceptErasure,
  confirmErasure,
  refuseIfRepeated,
  refuseIfStarting,
} from '../archive/erasure/acceptance.ts';
import {
  type ArchivedDatabase,
  type FoundLifetime,
  findDatabases,
  linkedWith,
  type State,
} from '../archive/erasure/archived-databases.ts';
import { untilCaughtUp } from '../archive/erasure/catch-up.ts';
import { finishErasures, pendingErasures } from '../archive/erasure/erasure-pass.ts';
import type { Archive } from '../archive/format/archive.ts';
import type { StoredErasure } from '../archive/format/erasure.ts';
import { findArchive, findArchives } from '../archive/format/find-archive.ts';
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
  'data under the name of a copy, or in another location',
  "data on the servers' disks, unless `dqlited cluster compact` has run since the drop",
];

/** A database as the command lists it. */
interface Listed extends ArchivedDatabase {
  readonly state: State;
  readonly newName: string;
  /** The commit that ended it, or else the first that shows it. Empty if it is live. */
  readonly id: string;
}

/** Runs `dqlited backup erase`. */
export async function eraseDatabases(
  terminal: Terminal,
  given: readonly string[],
  options: EraseOptions,
): Promise<void> {
  const location = archiveLocationOf(options, terminal);
  const archive = await findArchive(location, options.cluster);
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
    const elsewhere = otherArchives(await findArchives(location), archive);
    progress.end();
    if (listed.length > 0) await print(terminal, tableOf(listed, await pendingErasures(archive)));
    const unsearched = [
      ...(archive.store.keepsVersions ? [oldVersionsIn(archive)] : []),
      ...elsewhere,
    ];
    refuseUnlessDropped(names, listed, isCurrent, unsearched);
    const chosen = choose(names, listed, options);
    const [former, later] = [spared(chosen, listed, 'from'), spared(chosen, listed, 'to')];
    const leftovers = [
      ...unsearched,
      ...former.map((one) => `the data under its former name ${quotedNames([one])}`),
      ...later.map((one) => `the data under its new name ${quotedNames([one])}`),
      ...(await withUnknownOrigin(archive, chosen)).map(
        (one) =>
          `any data from before a rename to ${quotedNames([one])}, whose creation the archive does not show`,
      ),
    ];
    const found = chosen.flatMap(({ scratches, lifetimes }) => [...lifetimes, ...scratches]);
    const scratch = found.find(({ state }) => state === 'live');
    if (scratch !== undefined) {
      const command = `dqlited database drop ${shellWord(textOfName(scratch.lifetime.name))}`;
      throw refusal(`an import has left a copy: run \`${command}\``);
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
    say(terminal, 'what remains:');
    for (const what of new Set([...leftovers, ...remains])) say(terminal, `- ${what}`);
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
  return chosen.filter(({ lifetimes }) => {
    const { isOriginUnclear, lifetime } = lifetimes[0] as FoundLifetime;
    const isCreationSeen = lifetimes.some((one) => one.lifetime.isCreated);
    return isOriginUnclear || (!isCreationSeen && lifetime.seenMs > fromMs);
  });
}

/** No archive records all the clusters that descend from it, so any other one may have the data. */
function otherArchives(all: readonly Archive[], { cluster: own }: Archive): string[] {
  const others = all.map(({ cluster }) => cluster).filter((cluster) => cluster !== own);
  if (others.length === 0) return [];
  return [
    `any data in the other archives in this location (${others.join(', ')}), if a cluster was restored or recovered from another: erase it there with --cluster, or delete the archive of a cluster that is gone`,
  ];
}

function oldVersionsIn({ cluster }: Archive): string {
  return `the data in old versions of objects, which this bucket keeps: delete the noncurrent versions in the archive's directory ${cluster}/, or let a lifecycle rule expire them`;
}

function listedOf(database: ArchivedDatabase): Listed {
  const last = database.lifetimes.at(-1) as FoundLifetime;
  const { state, lifetime } = database.lifetimes.findLast((one) => one.state !== 'erased') ?? last;
  const newName = lifetime.renames?.find(({ from }) => from === database.name)?.to ?? '';
  // All databases that outlast a timeline have the same `until`.
  const index = last.lifetime.untilMs === undefined ? last.lifetime.seen : last.lifetime.until;
  const id = textOfId({ timeline: numberOf(last.timeline.name), index });
  return {
    ...database,
    state,
    newName: escaped(textOfName(newName)),
    id: state === 'live' ? '' : id,
  };
}

function tableOf(listed: readonly Listed[], pending: readonly string[]): string {
  const rows = listed.map(({ id, name, newName, state, lifetimes }) => {
    const [first, last] = [lifetimes[0], lifetimes.at(-1)] as [FoundLifetime, FoundLifetime];
    const [{ isCreated, seenMs }, { untilMs }] = [first.lifetime, last.lifetime];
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
  unsearched: readonly string[],
): void {
  for (const name of names) {
    const [text, all] = [textOfName(name), listed.filter((one) => one.name === name)];
    if (all.some(({ id }) => id !== '')) continue;
    if (!isCurrent)
      throw new Failure(
        `nothing was erased: the archive shows no drop of "${text}", and ${lagAdvice}`,
      );
    const remark = unsearched.length > 0 ? `, which leaves ${unsearched.join('; and ')}` : '';
    throw refusal(
      all.length === 0
        ? `the archive has no database "${text}": the name is wrong, or its backups have expired${remark}`
        : `the database "${text}" is live: run \`dqlited database drop ${shellWord(text)}\` first, or \`dqlited backup snapshot\` if you already have; if its cluster is gone for good, only deleting this archive removes it`,
    );
  }
}

/** @throws UsageError unless it is clear for each name which of its databases are meant */
function choose(names: readonly string[], listed: Listed[], options: EraseOptions): Listed[] {
  const { allDropped = false, id: ids = [], keepFormerNames } = options;
  const erasable = listed.filter(({ id, name }) => names.includes(name) && id !== '');
  const stray = ids.find((id) => !erasable.some((one) => one.id === id));
  if (stray !== undefined) throw refusal(`none of these dropped databases has the ID "${stray}"`);
  const named = (name: string): Listed[] => listed.filter((one) => one.name === name);
  // A database that was renamed and got its name back counts once.
  const isOnly = (one: Listed, past = linkedWith([one], listed, ['from'])): boolean =>
    named(one.name).every((any) => any === one || (past.includes(any) && !ids.includes(any.id)));
  const meant = erasable.filter((one) => allDropped || ids.includes(one.id) || isOnly(one));
  // A former name that is listed too stands for the database that was renamed.
  const chosen = chainOf(meant, listed, ['from']).filter((one) => erasable.includes(one));
  const open = names.find((name) => !chosen.some((one) => one.name === name));
  if (open !== undefined)
    throw refusal(
      `the name "${textOfName(open)}" has had ${named(open).length} databases: choose with --id, or pass --all-dropped`,
    );
  const objections = chosen.flatMap((one) => {
    const isGone = one.state === 'renamed' && spared(chosen, listed, 'to', [one]).length === 0;
    return isGone || ids.includes(one.id) ? [] : objectionsAbout(one);
  });
  const former = keepFormerNames ? '' : quotedNames(spared(chosen, listed, 'from'));
  const origin = `the data seems to have been renamed from ${former}, and could still be restored from there, which only --keep-former-names allows`;
  if (former !== '') objections.push(origin);
  if (objections.length === 0) return chosen;
  const all = chainOf(chosen, listed, keepFormerNames ? ['to'] : ['from', 'to']);
  const causes = [...new Set(objections)].join('; ');
  throw refusal(`${causes}: to erase all of that, run \`${commandFor(all, options)}\``);
}

/** Returns some databases and those that renames link with them, as far as they can be erased. */
function chainOf(start: Listed[], all: readonly Listed[], ends: ('from' | 'to')[]): Listed[] {
  const reached = [...start, ...linkedWith(start, all, ends)];
  return all.filter((one) => one.id !== '' && reached.includes(one));
}

/** Returns the command that erases exactly these databases. It leaves out the credentials. */
function commandFor(databases: readonly Listed[], options: EraseOptions): string {
  const names = new Set(databases.map(({ name }) => textOfName(name)));
  const place = ['from', 'cluster', 'backupEndpoint', 'backupRegion', 'backupKeyFile'] as const;
  const flags = ([...place, 'keepFormerNames', 'clusterGone', 'yes'] as const).flatMap((key) => {
    const [flag, value] = [`--${key.replace(/[A-Z]/g, '-$&').toLowerCase()}`, options[key]];
    return value ? [flag, ...(value === true ? [] : [value])] : [];
  });
  const ids = databases.flatMap(({ id }) => ['--id', id]);
  return `dqlited backup erase ${[...names, ...ids, ...flags].map(shellWord).join(' ')}`;
}

/** Returns the databases that are not being erased, although renames link them with some that are. */
function spared(chosen: Listed[], all: Listed[], end: 'from' | 'to', start = chosen): Listed[] {
  const linked = linkedWith(start, all, [end]);
  return linked.filter((one) => one.state !== 'erased' && !chosen.includes(one));
}

/** Returns why a database is erased only by its ID. A live database may lose its past with it. */
function objectionsAbout({ name, newName, state }: Listed): string[] {
  const text = textOfName(name);
  if (state === 'renamed')
    return [`"${text}" was renamed or copied to "${newName}", which shares its past`];
  if (state === 'unclear')
    return [`the archive does not show whether "${text}" was dropped or renamed`];
  if (state !== 'unknown') return [];
  return [`the archive has no database "${text}", unless it is in a damaged object`];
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
  found: readonly FoundLifetime[],
  terminal: Terminal,
  progress: StepProgress,
): Promise<void> {
  const names = new Set(found.map(({ lifetime }) => lifetime.name));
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
