import type { SnapshotMeta } from '../../raft/types.ts';
import { StorageError } from '../errors.ts';
import type { DiskRaftStoreOptions } from '../store-options.ts';
import { logFinding } from './findings.ts';
import { bytesBefore } from './needed-segments.ts';
import { carryOut, nanosecondsOf } from './repair.ts';
import { type Scan, type ScanOptions, scan } from './scan.ts';

/**
 * Reads only what a start from the checkpoint with this last entry needs. Changes nothing. Undefined: such a start is not possible.
 */
export async function scanQuickly(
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
export async function scanCompletely(store: DiskRaftStoreOptions): Promise<Scan> {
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
