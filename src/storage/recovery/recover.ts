import type { Snapshot, SnapshotMeta } from '../../raft/types.ts';
import type { CheckpointKeeper } from '../checkpoint/checkpoint-keeper.ts';
import { syncMetadata } from '../directory/metadata.ts';
import { StorageError } from '../errors.ts';
import type { DiskRaftStoreOptions } from '../store-options.ts';
import { logFinding } from './findings.ts';
import { bytesBefore } from './needed-segments.ts';
import { carryOut, nanosecondsOf } from './repair.ts';
import { type Scan, type ScanOptions, scan } from './scan.ts';

/** A data directory after its repairs. */
export interface Recovered extends Scan {
  /** The files that were there before the repairs. */
  readonly names: readonly string[];
}

/**
 * Reads the directory and repairs the leftovers of a crash. Opens the checkpoint, and removes it if the log does not lead on from it.
 * @param onSnapshot gets the checkpoint, if there is one, while the log is read
 * @throws StorageError when the directory is damaged (docs/storage-format.md, "Recovery")
 */
export async function recover(
  store: DiskRaftStoreOptions,
  checkpoint: CheckpointKeeper,
  onSnapshot?: (snapshot: Snapshot) => void,
): Promise<Recovered> {
  const { clock, directory, disk, logger } = store;
  const names = await makeVisibleDurable(store);
  // The log behind the checkpoint is read together with its tables.
  let quick: Promise<Scan | undefined> | undefined;
  await checkpoint.open(names, (meta) => {
    quick = scanQuickly(store, meta);
    // The error is thrown below.
    quick.catch(() => {});
  });
  const { meta } = checkpoint;
  const data = onSnapshot && meta && checkpoint.read(meta);
  if (meta !== undefined && data !== undefined) onSnapshot?.({ meta, data });
  const behindCheckpoint = await (quick ?? scanQuickly(store, meta));
  const found = (meta && behindCheckpoint) ?? (await scanCompletely(store));
  for (const finding of found.findings) logFinding(logger, finding);
  await carryOut(disk, directory, found.repairs, nanosecondsOf(clock));
  if (!found.fromCheckpoint) await checkpoint.drop();
  return { ...found, names };
}

/**
 * Syncs the vote and the names in the directory, and returns the names. A process that was killed may have written them without a sync: this
 * process can read them, but a power cut would still lose them.
 */
async function makeVisibleDurable(store: DiskRaftStoreOptions): Promise<readonly string[]> {
  const { directory, disk } = store;
  await disk.syncDirectory(directory);
  const names = await disk.list(directory);
  await syncMetadata(disk, directory, names);
  return names;
}

/**
 * Reads only what a start from the checkpoint with this last entry needs. Changes nothing. Undefined: such a start is not possible.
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
 * Scans the directory for a start without a checkpoint. With autoRecovery it applies the remedy of the first error and scans again.
 * @throws StorageError when the directory is damaged
 */
async function scanCompletely(store: DiskRaftStoreOptions): Promise<Scan> {
  const { disk, directory, autoRecovery, clock, logger } = store;
  const options = optionsOf(store);
  let found = await scan(options);
  const remedy = found.findings.find(({ severity }) => severity === 'error')?.remedy;
  if (autoRecovery && remedy !== undefined) {
    for (const finding of found.findings) logFinding(logger, finding);
    await carryOut(disk, directory, remedy, nanosecondsOf(clock));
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
