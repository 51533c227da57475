import { mkdir, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Archive } from '../../archive/format/archive.ts';
import { WireError } from '../../base/errors.ts';
import type { Index, Term } from '../../base/ids.ts';
import { type Logger, nullLogger } from '../../base/logger.ts';
import type { EntryName } from '../../protocol/log.ts';
import type { Entry, SnapshotMeta, Vote } from '../../raft/types.ts';
import {
  type Identity,
  readCluster,
  readFoundingFile,
  readIdentity,
} from '../../storage/directory/app-files.ts';
import { recordLoss } from '../../storage/directory/losses.ts';
import { loadMetadata } from '../../storage/directory/metadata.ts';
import { finishAside, markAside, rebuiltName } from '../../storage/directory/set-aside.ts';
import type { Disk } from '../../storage/disk/disk.ts';
import { keepOwner } from '../../storage/disk/node-disk.ts';
import { garblingUnreadable } from '../../storage/disk/read-errors.ts';
import { StorageError } from '../../storage/errors.ts';
import { missingEndText } from '../../storage/recovery/verdict.ts';
import { type ArchivedRemains, findArchivedRemains } from './assembly/archived-remains.ts';
import { Assembly, entriesAfter, findRemains, type Remains } from './assembly/assembly.ts';
import type { Base } from './assembly/bases.ts';
import type { EntrySource } from './assembly/surviving-log.ts';
import { contentOf, writeStore } from './new-directory.ts';

/*
 * Recovery needs one intact snapshot or checkpoint, and an unbroken log from there. If it has neither,
 * the data may still be complete, spread over several damaged files and the archive. A rebuild
 * assembles it into a new snapshot, and sets all the old files aside.
 */

export interface RebuildOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly archive?: Archive | undefined;
  /** Stands in for a missing info.yaml. */
  readonly identity?: Identity | undefined;
  /** See `LogContext`. */
  readonly archivedEnd?: EntryName | undefined;
  /** Set if the other members are given up, so that this server is rebuilt like an only voter. */
  readonly isRecovery?: boolean;
  readonly logger?: Logger;
}

/** The outcome of a rebuild. */
export interface Rebuilt {
  /** The last entry of the new snapshot. */
  readonly meta: SnapshotMeta;
  readonly vote: Vote;
  /** Describes the entries that are missing nevertheless. */
  readonly loss: string | undefined;
  readonly usesArchive: boolean;
}

/** The contents of the files that replace the damaged ones. */
interface Replacement extends Rebuilt {
  readonly assembly: Assembly;
  /** The entries after the snapshot. */
  readonly entries: AsyncIterable<Entry>;
}

const workspaceName = '.rebuilding';

/**
 * Replaces the files of a locked data directory if they, or the archive, hold all the data. Returns
 * undefined otherwise, and changes nothing.
 * @param why the damage that keeps the server from starting
 */
export async function rebuild(options: RebuildOptions, why: string): Promise<Rebuilt | undefined> {
  const { directory, disk } = options;
  const workspace = join(directory, workspaceName);
  await rm(workspace, { recursive: true, force: true });
  await mkdir(workspace, { mode: 0o700 });
  try {
    return await withReplacement(options, join(workspace, 'pages-'), async (replacement) => {
      const { assembly, entries, loss, meta, vote } = replacement;
      const staged = join(workspace, rebuiltName);
      await mkdir(staged, { mode: 0o700 });
      for (const path of [workspace, staged]) await keepOwner(path);
      await writeStore(staged, { meta, content: contentOf(assembly.databases), vote, entries });
      const server = String((await readIdentity(directory))?.id);
      const cluster = (await readFoundingFile(directory))?.cluster;
      const at = new Date().toISOString();
      await markAside(staged, { server, cluster, at, why, isDamaged: true });
      if (loss !== undefined) await recordLoss(disk, directory, loss);
      // From this rename on, a startup completes the exchange of the files after any crash.
      await rename(staged, join(directory, rebuiltName));
      await disk.syncDirectory(directory);
      await finishAside(directory);
    });
  } finally {
    await rm(workspace, { recursive: true, force: true });
  }
}

/** Predicts the outcome of `rebuild` without modifying the directory. */
export function tryRebuild(options: RebuildOptions): Promise<Rebuilt | undefined> {
  return withReplacement(options, join(tmpdir(), 'dqlited-doctor-'), async () => {});
}

async function withReplacement(
  options: RebuildOptions,
  prefix: string,
  use: (replacement: Replacement) => Promise<void>,
): Promise<Rebuilt | undefined> {
  const { archive, archivedEnd, directory, disk, isRecovery, logger = nullLogger } = options;
  const self = options.identity ?? (await readIdentity(directory));
  const servers = await readCluster(directory);
  if (self === undefined) return undefined;
  const isAlone =
    isRecovery || (servers ?? []).every(({ id, role }) => role !== 'voter' || id === self.id);
  const remains = await findRemains(disk, directory, { knownEnd: archivedEnd, isAlone });
  const vote = await readVote(disk, directory);
  const attempt = async (plan: Plan | undefined): Promise<Rebuilt | undefined> =>
    plan &&
    Assembly.within(prefix, async (assembly) => {
      const { bases, index, log, loss, usesArchive = false } = plan;
      try {
        await assembly.run(bases, { read: log.read, after: (at) => remains.log.after(at) }, index);
      } catch (error) {
        // Contents that cannot be decoded are no source for a rebuild.
        if (error instanceof WireError) return undefined;
        throw error;
      }
      const membership =
        assembly.membership ??
        (isAlone && servers
          ? { configuration: { servers }, configurationIndex: index }
          : undefined);
      if (!assembly.isWhole || assembly.index !== index || !membership) return undefined;
      const voters = membership.configuration.servers.filter(({ role }) => role === 'voter');
      if (isAlone && !isRecovery && voters.some(({ id }) => id !== self.id)) return undefined;
      const { appended, committed } = remains.log.notes;
      const terms = [assembly.term, vote?.term, appended?.term, committed?.term];
      const term = Math.max(1, ...terms.map((one) => one ?? 0)) as Term;
      const { configuration, configurationIndex } = membership;
      const rebuilt = {
        meta: { index, term: assembly.term || term, configuration, configurationIndex },
        vote: isAlone || vote === undefined ? { term, votedFor: undefined } : vote,
        loss,
        usesArchive,
      };
      const entries = entriesAfter(log, index, isAlone ? index : remains.reached);
      await use({ ...rebuilt, assembly, entries });
      return rebuilt;
    });
  if (!isAlone) return attempt(await memberPlan(remains, vote));
  const own = await soleVoterPlan(remains, remains.bases, undefined);
  const fromFiles = own?.loss === undefined ? await attempt(own) : undefined;
  if (fromFiles) return fromFiles;
  try {
    const archived = archive && (await findArchivedRemains(archive, remains.log));
    const starts = archived && [
      remains.bases,
      archived.bases.slice(-1),
      archived.bases.slice(-2, -1),
    ];
    for (const bases of starts ?? []) {
      const plan = await soleVoterPlan(remains, bases, archived);
      const rebuilt = await attempt(plan && { ...plan, usesArchive: true });
      if (rebuilt) return rebuilt;
    }
  } catch (error) {
    logger.warn({ err: error }, 'the archive cannot supply the missing data');
  }
  return own?.loss === undefined ? undefined : attempt(own);
}

/** The sources of a rebuild, and the entry at which its snapshot ends. */
interface Plan {
  readonly bases: readonly Base[];
  readonly log: EntrySource;
  readonly index: Index;
  readonly loss?: string | undefined;
  readonly usesArchive?: boolean;
}

/**
 * A member must keep its vote and every entry, or else be admitted again. Its snapshot can only be
 * one that it had before, since later entries may never be committed.
 */
async function memberPlan(
  { bases, log, reached }: Remains,
  vote: Vote | undefined,
): Promise<Plan | undefined> {
  const base = bases.at(-1);
  if (base === undefined || vote === undefined || !log.isEndKnown) return undefined;
  const end = await endOf(log, base.index);
  const isComplete = end.index >= reached && vote.term >= Math.max(end.term, base.term ?? 0);
  return isComplete ? { bases, log: { read: (at) => log.read(at) }, index: base.index } : undefined;
}

/** Every entry of an only voter is committed, so its snapshot takes in all that can be found. */
async function soleVoterPlan(
  { log: own, reached }: Remains,
  bases: readonly Base[],
  archived: ArchivedRemains | undefined,
): Promise<Plan | undefined> {
  async function read(index: Index): Promise<readonly Entry[]> {
    const entries = await own.read(index);
    return entries.length > 0 || archived === undefined ? entries : archived.read(index);
  }
  const log = { read };
  const { index } = await endOf(log, bases.at(-1)?.index ?? (0 as Index));
  if (index === 0) return undefined;
  const isConfirmed = own.isEndKnown || (archived?.lastIndex ?? 0) >= reached;
  if (index >= reached && isConfirmed) return { bases, log, index };
  // If only the end is missing, getting further than the log is better than starting without it.
  if (index <= own.lastIndex || (own.notes.isLiveCopy && archived === undefined)) return undefined;
  return { bases, log, index, loss: index < reached ? missingEndText(index, reached) : undefined };
}

/** Follows a log from entry `index` to its first gap. */
async function endOf(log: EntrySource, index: Index): Promise<{ index: Index; term: number }> {
  let end = { index, term: 0 };
  for await (const entry of entriesAfter(log, index)) end = entry;
  return end;
}

async function readVote(disk: Disk, directory: string): Promise<Vote | undefined> {
  try {
    return (await loadMetadata(garblingUnreadable(disk), directory, await disk.list(directory)))
      .vote;
  } catch (error) {
    if (error instanceof StorageError) return undefined;
    throw error;
  }
}
