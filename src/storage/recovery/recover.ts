import { basename } from 'node:path';
import type { Snapshot, SnapshotMeta } from '../../raft/types.ts';
import type { CheckpointKeeper } from '../checkpoint/checkpoint-keeper.ts';
import { readAppendNote } from '../directory/append-note.ts';
import { syncMetadata } from '../directory/metadata.ts';
import { markUnadmitted, unadmittedName } from '../directory/unadmitted.ts';
import { blockBytes } from '../disk/disk.ts';
import { DiskFullError, StorageError } from '../errors.ts';
import { useReserve } from '../log/reserve.ts';
import { openSegments } from '../log/segment-names.ts';
import { type KeptSpare, mustKeepSpares } from '../log/spare-segments.ts';
import type { DiskRaftStoreOptions } from '../store-options.ts';
import { logFinding } from './findings.ts';
import { findHiddenGap, findMissingEnd } from './missing-end.ts';
import { bytesBefore, maxBytesBefore } from './needed-segments.ts';
import { applyRepairs, nanosecondsOf } from './repair.ts';
import { type Scan, type ScanOptions, scan } from './scan.ts';

/** The state of a data directory after its repairs. */
export interface Recovered extends Scan {
  /** The files that existed before the repairs. */
  readonly names: readonly string[];
  /** The zero-filled segments that were kept because the disk is nearly full. */
  readonly spares: readonly KeptSpare[];
  /** See `Loaded.awaitsAdmission`. */
  readonly awaitsAdmission: boolean;
}

/**
 * Reads the data directory and cleans up after any crash. Also opens the checkpoint, and removes it
 * if the log cannot be replayed from the checkpoint's last entry.
 * @param onSnapshot called with the checkpoint, if there is one, while the log is being read
 * @throws StorageError if the directory is corrupt (see "Recovery" in docs/reference/storage-format.md)
 */
export async function recover(
  store: DiskRaftStoreOptions,
  checkpoint: CheckpointKeeper,
  onSnapshot?: (snapshot: Snapshot) => void,
): Promise<Recovered> {
  const { clock, directory, disk, logger } = store;
  if (store.keepsReserve && (await mustKeepSpares(disk, directory))) {
    await useReserve(disk, directory).catch((error: unknown) => {
      // Some file systems need free space even for a rename.
      if (!(error instanceof DiskFullError)) throw error;
    });
  }
  const names = await makeVisibleDurable(store);
  // Scan the log after the checkpoint while the checkpoint's tables are being loaded.
  let quick: Promise<Scan | undefined> | undefined;
  await checkpoint.open(names, (meta) => {
    quick = scanQuickly(store, meta);
    // Avoid an unhandled rejection. The error is thrown when the scan is awaited below.
    quick.catch(() => {});
  });
  const { meta } = checkpoint;
  const data = onSnapshot && meta && checkpoint.read(meta);
  if (meta !== undefined && data !== undefined) onSnapshot?.({ meta, data });
  const behindCheckpoint = await (quick ?? scanQuickly(store, meta));
  let awaitsAdmission = names.includes(unadmittedName);
  const losesEntries = async (): Promise<void> => {
    if (store.hasOtherVoters !== true) return;
    await markUnadmitted(disk, directory);
    awaitsAdmission = true;
  };
  const found = (meta && behindCheckpoint) ?? (await scanFromSnapshot(store, losesEntries));
  const { committedIndex } = store;
  const appended = await readAppendNote(disk, directory, names);
  const gap = findHiddenGap(directory, found, appended);
  if (gap) throw new StorageError(gap.path, gap.offset, gap.what, gap.nextStep);
  const reachedIndex = findMissingEnd(found, committedIndex, appended);
  if (reachedIndex !== undefined) {
    logger.warn({ reachedIndex, lastIndex: found.log.next - 1 }, 'the end of the log is missing');
    await losesEntries();
  }
  for (const finding of found.findings) logFinding(logger, finding);
  const spares = (await mustKeepSpares(disk, directory)) ? sparesIn(found) : [];
  const repairs = found.repairs.filter(
    ({ path }) => !spares.some(({ name }) => name === basename(path)),
  );
  await applyRepairs(disk, directory, repairs, nanosecondsOf(clock));
  if (!found.fromCheckpoint) await checkpoint.drop();
  return { ...found, names, spares, awaitsAdmission };
}

/** Returns the open segments that were never written to, in counter order. */
function sparesIn({ log }: Scan): KeptSpare[] {
  return log.segments
    .filter(
      ({ end, fileBytes, usedBytes }) =>
        end === 'zeros' && usedBytes === 0 && fileBytes % blockBytes === 0,
    )
    .flatMap(({ fileBytes, name }) =>
      openSegments([name]).map((open) => ({ ...open, sizeBytes: fileBytes })),
    )
    .sort((a, b) => a.counter - b.counter);
}

/**
 * Syncs the data directory and the files that hold the term and vote, and returns the directory's
 * file names. A previous process may have been killed after changing them but before the fsync.
 * This process would see those changes, but a power failure could still undo them.
 */
async function makeVisibleDurable(store: DiskRaftStoreOptions): Promise<readonly string[]> {
  const { directory, disk } = store;
  await disk.syncDirectory(directory);
  const names = await disk.list(directory);
  await syncMetadata(disk, directory, names);
  return names;
}

/**
 * Reads only what is needed to start from the given checkpoint, without modifying anything. Returns
 * undefined if that is not possible.
 */
async function scanQuickly(
  store: DiskRaftStoreOptions,
  checkpoint: SnapshotMeta | undefined,
): Promise<Scan | undefined> {
  if (checkpoint === undefined) return undefined;
  const trailingBytes = bytesBefore(checkpoint, store.trailingBytes);
  const found = await scan({ ...optionsOf(store), checkpoint, trailingBytes });
  const isWhole = found.findings.every(({ severity }) => severity !== 'error');
  return isWhole && found.fromCheckpoint ? found : undefined;
}

/**
 * Verifies the newest snapshot and the log that it needs, in order to start without a checkpoint.
 * If the scan finds an error and `autoRecovery` is set, the repairs suggested for the first error
 * are applied and the scan is repeated once.
 * @throws StorageError if the directory is corrupt
 */
async function scanFromSnapshot(
  store: DiskRaftStoreOptions,
  beforeCut: () => Promise<void>,
): Promise<Scan> {
  const { disk, directory, autoRecovery, clock, logger } = store;
  const { trailingBytes: retainedBytes = Number.POSITIVE_INFINITY } = store;
  const trailingBytes = Math.min(retainedBytes, maxBytesBefore);
  const options = { ...optionsOf(store), trailingBytes };
  let found = await scan(options);
  const remedy = found.findings.find(({ severity }) => severity === 'error')?.remedy;
  if (autoRecovery && remedy !== undefined) {
    for (const finding of found.findings) logFinding(logger, finding);
    await beforeCut();
    await applyRepairs(disk, directory, remedy, nanosecondsOf(clock));
    found = await scan(options);
  }
  const error = found.findings.find(({ severity }) => severity === 'error');
  if (error) throw new StorageError(error.path, error.offset, error.what, error.nextStep);
  return found;
}

function optionsOf(store: DiskRaftStoreOptions): ScanOptions {
  const { disk, directory, trailingEntries, logMemoryBytes: memoryBytes, pagesStay } = store;
  return { disk, directory, trailingEntries, allSnapshots: false, memoryBytes, pagesStay };
}
