import { stat } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import type { Archive } from '../../archive/format/archive.ts';
import { hasSeenArchive } from '../../archive/format/known-archive.ts';
import { UsageError } from '../../base/errors.ts';
import type { Index, Term } from '../../base/ids.ts';
import { nullLogger } from '../../base/logger.ts';
import { openRaftStore } from '../../cluster/consensus/raft-storage.ts';
import { encodeConfiguration } from '../../protocol/configuration.ts';
import type { EntryName, Server } from '../../protocol/log.ts';
import { archiveNameOf } from '../../protocol/report.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { readPin, writePin } from '../../storage/directory/address-pin.ts';
import type { Identity } from '../../storage/directory/app-files.ts';
import { newClusterName } from '../../storage/directory/bootstrap.ts';
import { clearClone, readOriginal } from '../../storage/directory/clone-marker.ts';
import { DataDirectory } from '../../storage/directory/directory.ts';
import { readLogNotes, removeLogNotes } from '../../storage/directory/log-notes.ts';
import { recordLoss } from '../../storage/directory/losses.ts';
import { milestonesName } from '../../storage/directory/milestone-file.ts';
import { clearUnadmitted } from '../../storage/directory/unadmitted.ts';
import { removeIfPresent } from '../../storage/disk/disk.ts';
import { NodeDisk } from '../../storage/disk/node-disk.ts';
import { inspectDirectory } from '../../storage/recovery/inspect.ts';
import { archivedEndAfter } from './archived-end.ts';
import { rebuild, tryRebuild } from './rebuild.ts';

/**
 * The changes that a recovery makes to a data directory. A dry run returns the same without
 * applying them.
 */
export interface Recovery {
  readonly directory: string;
  readonly identity: Identity | undefined;
  /** The members before the recovery. */
  readonly before: readonly Server[];
  /** The members after the recovery. */
  readonly after: readonly Server[];
  /**
   * The last log entry before the recovery. Operators should recover the server whose last entry
   * has the highest term and index.
   */
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /** The index of the configuration entry that the recovery appends to the log. */
  readonly index: Index;
  /** The term of the configuration entry that the recovery appends to the log. */
  readonly term: Term;
  /** The archive that the recovered cluster continues. Undefined if it starts a new one. */
  readonly archive: string | undefined;
  /** The number of entries at the end of the log that come from the archive. */
  readonly archivedEntries: number;
  /** Describes the entries that the log is known to have lost, which the server will report. */
  readonly loss: string | undefined;
}

export interface RecoveryOptions {
  readonly dryRun: boolean;
  readonly newArchive?: boolean | undefined;
  /** Supplies the entries that the log is known to have lost. */
  readonly source?: Archive | undefined;
  /**
   * When `source` also supplies the entries that never reached this server. A copy is a directory
   * whose recovered cluster starts a new archive. The default is `never`.
   */
  readonly catchUp?: 'always' | 'unlessCopy' | 'never' | undefined;
}

/**
 * The largest configuration that fits in one log block along with its headers. C dqlite reads the
 * block in one piece.
 */
const maxConfigurationBytes = 4056;

/**
 * Forces a new membership on a stopped server, without the consent of the old members. Use it when
 * a cluster has permanently lost its quorum.
 *
 * It appends one configuration entry to the log, in a new term. The entry is therefore newer than
 * any entry of the old members, so none of them can win an election against this server. (C
 * dqlite's own recovery writes term 1, which lets an old member win, but it accepts a log with the
 * higher term.) The entry depends only on the log and on `members`.
 *
 * @param members defaults to just this directory's server, at its current address
 * @throws UsageError if the members are invalid, or the directory is in use, damaged or empty
 */
export async function recoverDataDirectory(
  path: string,
  members: readonly Server[] | undefined,
  options: RecoveryOptions,
): Promise<Recovery> {
  if (members !== undefined) checkMembers(members);
  await mustExist(path);
  const directory = await DataDirectory.open(path);
  try {
    const planned = await plan(directory, members);
    const archive = options.newArchive ? undefined : planned.archive;
    const recovery = await withArchivedEntries({ ...planned, archive }, options);
    if (!options.dryRun) await applyRecovery(directory, recovery);
    return recovery;
  } finally {
    await directory.close();
  }
}

function checkMembers(members: readonly Server[]): void {
  if (!members.some(({ role }) => role === 'voter')) {
    throw new UsageError('a cluster needs a voter: name one with --member ID=ADDRESS');
  }
  for (const key of ['id', 'address'] as const) {
    const seen = new Set(members.map((member) => member[key]));
    if (seen.size < members.length)
      throw new UsageError(`two --member options have the same ${key}`);
  }
  if (encodeConfiguration({ servers: members }).length > maxConfigurationBytes) {
    throw new UsageError(
      'too many members for one log entry: name fewer, and add the others later',
    );
  }
}

async function plan(
  directory: DataDirectory,
  members: readonly Server[] | undefined,
): Promise<Recovery> {
  const report = await inspectDirectory(new NodeDisk(), directory.path);
  const { configuration, identity, lastIndex, lastTerm, startable, term } = report;
  if (!startable || term === undefined) {
    throw new UsageError(
      `${directory.path} is damaged: \`dqlited doctor ${directory.path}\` says where and what to do`,
    );
  }
  if (lastTerm === undefined || lastIndex === 0) {
    throw new UsageError(`${directory.path} holds no log: recover a server that was a member`);
  }
  const after = members ?? (identity && [{ ...identity, role: 'voter' } as const]);
  if (after === undefined) {
    throw new UsageError(
      `${directory.path} does not record which server it belongs to: name it with --member ID=ADDRESS`,
    );
  }
  // An `aside-` directory holds data that a server set aside because it diverged from its cluster.
  // That cluster is still running, so a cluster recovered from this data must not write to the same
  // archive.
  const isAside = basename(directory.path).startsWith('aside-');
  if (identity !== undefined && !after.some(({ id }) => id === identity.id)) {
    throw new UsageError(
      `${directory.path} belongs to server ${identity.id}: name it with --member ${identity.id}=${identity.address}`,
    );
  }
  const original = await readOriginal(directory.path);
  if (after.some(({ address }) => address === original)) {
    throw new UsageError(
      `${directory.path} is a clone of the server at ${original}, and would send its clients there: give it its own address with --member ${identity?.id ?? 'ID'}=ADDRESS`,
    );
  }
  const hasOwnArchive = isAside || original !== undefined;
  return {
    directory: directory.path,
    identity,
    before: configuration?.value.servers ?? [],
    after,
    lastIndex,
    lastTerm,
    index: (lastIndex + 1) as Index,
    term: (term + 1) as Term,
    archive: hasOwnArchive ? undefined : archiveNameOf(await directory.founding()),
    archivedEntries: 0,
    loss: report.missingEnd,
  };
}

/** Completes the log from the archive if that is possible, since no other member will. */
async function withArchivedEntries(
  planned: Recovery,
  { catchUp, dryRun, source: archive }: RecoveryOptions,
): Promise<Recovery> {
  const { directory, lastIndex, loss } = planned;
  const catchesUp =
    catchUp === 'always' || (catchUp === 'unlessCopy' && planned.archive !== undefined);
  const archivedEnd = catchesUp ? await findArchivedEnd(archive, planned) : undefined;
  if (archive === undefined || (archivedEnd ?? loss) === undefined) return planned;
  const options = { disk: new NodeDisk(), directory, archive, archivedEnd, isRecovery: true };
  const why = loss ?? 'the archive had later entries than the log';
  const rebuilt = await (dryRun ? tryRebuild(options) : rebuild(options, why));
  if (rebuilt === undefined && archivedEnd !== undefined) {
    throw new UsageError(
      `the archive has entries up to ${archivedEnd.index}, but they do not continue the log in ${directory}: use \`dqlited restore\`, or pass --without-archive to go on without them`,
    );
  }
  if (rebuilt === undefined) return planned;
  const { meta, vote } = rebuilt;
  return {
    ...planned,
    lastIndex: meta.index,
    lastTerm: meta.term,
    index: (meta.index + 1) as Index,
    term: (vote.term + 1) as Term,
    archivedEntries: meta.index - lastIndex,
    loss: rebuilt.loss,
  };
}

/** @throws UsageError if the server has had an archive that cannot be consulted */
async function findArchivedEnd(
  archive: Archive | undefined,
  { directory, lastIndex }: Recovery,
): Promise<EntryName | undefined> {
  const refuse = (cause: string): never => {
    throw new UsageError(
      `the archive may have writes that this server lacks, but ${cause}: name it with --backup-to, or pass --without-archive to go on without it`,
    );
  };
  const unreadable = ({ message }: Error): never => refuse(`it cannot be read (${message})`);
  if (hasSeenArchive(directory)) {
    // A copy is never given the archive of its original.
    if (archive === undefined && !(await readLogNotes(new NodeDisk(), directory)).isLiveCopy)
      refuse('the data directory does not say how to reach it, as with any bucket');
    if (await archive?.isEmpty().catch(unreadable)) refuse('it is missing, or not mounted');
  }
  return archivedEndAfter(archive, lastIndex).catch(unreadable);
}

/**
 * Applies the recovery. It opens the log the way a starting server does, which also repairs it
 * after a crash.
 */
async function applyRecovery(directory: DataDirectory, recovery: Recovery): Promise<void> {
  const { after, archive, identity, index, loss, term } = recovery;
  if (loss !== undefined) await recordLoss(new NodeDisk(), directory.path, loss);
  const options = {
    directory: directory.path,
    disk: 'node',
    trailingEntries: 0,
    autoRecovery: false,
  } as const;
  const store = openRaftStore(options, nodeClock, nullLogger);
  try {
    await store.load();
    await store.persist({
      write: 1,
      vote: { term, votedFor: undefined },
      snapshot: undefined,
      truncateFrom: undefined,
      append: [{ index, term, type: 'change', data: encodeConfiguration({ servers: after }) }],
      // biome-ignore lint/suspicious/noThenProperty: the interface has this name, and no code awaits this object
      then: [],
    });
  } finally {
    await store.close();
  }
  // Rename the cluster, so that old members cannot mix with the new ones if they come back.
  await directory.writeFounding({
    cluster: newClusterName(),
    founders: [],
    ...(archive && { archive }),
  });
  await directory.writeCluster(after);
  const self = after.find(({ id }) => id === identity?.id);
  if (self !== undefined) await directory.writeIdentity({ id: self.id, address: self.address });
  if ((await readPin(directory.path)) !== undefined) await writePin(directory.path, self?.address);
  await directory.markJoining(false);
  // This log is the new cluster's history, whatever it may have lost.
  await removeLogNotes(new NodeDisk(), directory.path);
  await removeIfPresent(new NodeDisk(), join(directory.path, milestonesName));
  await clearClone(directory.path);
  await clearUnadmitted(new NodeDisk(), directory.path);
}

async function mustExist(path: string): Promise<void> {
  const found = await stat(resolve(path)).catch(() => undefined);
  if (found?.isDirectory() !== true) {
    throw new UsageError(`there is no directory ${path}: name the --data-dir of a stopped server`);
  }
}
