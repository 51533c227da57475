import type { SnapshotMeta } from '../raft/types.ts';
import { StorageError } from './errors.ts';
import { logFinding } from './findings.ts';
import { bytesBefore } from './needed-segments.ts';
import { carryOut, nanosecondsOf } from './repair.ts';
import type { DiskRaftStoreOptions } from './store-options.ts';
import { type Survey, survey } from './survey.ts';

/**
 * Surveys the directory: quickly if the server can start from the checkpoint, else completely. With autoRecovery it applies the
 * remedy of the first error and surveys again.
 *
 * @param checkpoint the last entry of the checkpoint, if there is one
 * @throws StorageError when the directory is damaged
 */
export async function surveyForStart(
  store: DiskRaftStoreOptions,
  checkpoint: SnapshotMeta | undefined,
): Promise<Survey> {
  const { disk, directory, trailingEntries, autoRecovery, clock, logger } = store;
  const { logMemoryBytes: memoryBytes, pagesStay } = store;
  const options = { disk, directory, trailingEntries, allSnapshots: false, memoryBytes, pagesStay };
  if (checkpoint !== undefined) {
    const trailingBytes = bytesBefore(checkpoint, store.trailingBytes);
    const quick = await survey({ ...options, checkpoint, trailingBytes });
    const isWhole = quick.findings.every(({ severity }) => severity !== 'error');
    if (isWhole && quick.fromCheckpoint) return quick;
  }
  let found = await survey(options);
  const remedy = found.findings.find(({ severity }) => severity === 'error')?.remedy;
  if (autoRecovery && remedy !== undefined) {
    for (const finding of found.findings) logFinding(logger, finding);
    await carryOut(disk, directory, remedy, nanosecondsOf(clock));
    found = await survey(options);
  }
  const error = found.findings.find(({ severity }) => severity === 'error');
  if (error) throw new StorageError(error.path, error.offset, error.what, error.nextStep);
  return found;
}
