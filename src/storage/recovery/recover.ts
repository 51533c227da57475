import { basename, join } from 'node:path';
import type { Snapshot, SnapshotMeta } from '../../raft/types.ts';
import { checkCheckpoint } from '../checkpoint/check-checkpoint.ts';
import type { CheckpointKeeper } from '../checkpoint/checkpoint-keeper.ts';
import { checkpointName, snapshotName } from '../directory/file-names.ts';
import { readLogNotes, removeLogNotes } from '../directory/log-notes.ts';
import { recordLoss } from '../directory/losses.ts';
import { syncMetadata } from '../directory/metadata.ts';
import { positionsName } from '../directory/positions.ts';
import { isUnadmitted, markUnadmitted } from '../directory/unadmitted.ts';
import { blockBytes } from '../disk/disk.ts';
import { DiskFullError, StorageError } from '../errors.ts';
import { useReserve } from '../log/reserve.ts';
import { openSegments } from '../log/segment-names.ts';
import { type KeptSpare, mustKeepSpares } from '../log/spare-segments.ts';
import type { DamageAtStart } from '../scrub/damage.ts';
import type { DiskRaftStoreOptions } from '../store-options.ts';
import type { FileRemover } from './file-remover.ts';
import { keepFiles, logFinding, type Repair } from './findings.ts';
import { bytesBefore, maxBytesBefore } from './needed-segments.ts';
import { applyRepairs } from './repair.ts';
import { errorIn, type Scan, type ScanOptions, scan } from './scan.ts';
import { findStaleSegments } from './stale-segments.ts';
import { type Evidence, reachVerdict, type Verdict } from './verdict.ts';

/** The state of a data directory after its repairs. */
export interface Recovered extends Scan {
  /** The files that existed before the repairs. */
  readonly names: readonly string[];
  /** The zero-filled segments that were kept because the disk is nearly full. */
  readonly spares: readonly KeptSpare[];
  /** See `Loaded.awaitsAdmission`. */
  readonly awaitsAdmission: boolean;
  readonly damage: DamageAtStart;
}

/**
 * Reads the data directory and cleans up after any crash. Also opens the checkpoint, and retires it
 * if the log cannot be replayed from the checkpoint's last entry.
 * @param onSnapshot called with the checkpoint, if there is one, while the log is being read
 * @throws StorageError if the directory is corrupt (see "Recovery" in docs/reference/storage-format.md)
 */
export async function recover(
  store: DiskRaftStoreOptions,
  checkpoint: CheckpointKeeper,
  remover: FileRemover,
  onSnapshot?: (snapshot: Snapshot) => void,
): Promise<Recovered> {
  const { directory, disk, logger, onLoss } = store;
  if (store.keepsReserve && (await mustKeepSpares(disk, directory))) {
    await useReserve(disk, directory).catch((error: unknown) => {
      // Some file systems need free space even for a rename.
      if (!(error instanceof DiskFullError)) throw error;
    });
  }
  const names = await makeVisibleDurable(store);
  const evidence = await gatherEvidence(store, names, checkpoint, onSnapshot);
  const verdict = await cutIfAllowed(store, remover, evidence);
  const { found, isAlone, lostPages, missingEnd } = verdict;
  const error = errorIn(found);
  if (error) throw new StorageError(error.path, error.offset, error.what, error.nextStep);
  const loss = lostPages ?? (isAlone ? missingEnd : undefined);
  if (loss !== undefined && onLoss === 'refuse') {
    throw new StorageError(directory, undefined, loss, keepFiles);
  }
  if (missingEnd) await noteMissingEntries(store, isAlone, missingEnd);
  if (lostPages) await noteLoss(store, isAlone, lostPages);
  if (missingEnd && isAlone && onLoss === 'record') await removeLogNotes(disk, directory);
  for (const finding of found.findings) logFinding(logger, finding);
  for (const { contentBytes, damage, id } of found.snapshots) {
    if (contentBytes !== undefined && !damage) remover.markVerified(snapshotName(id));
  }
  const spares = (await mustKeepSpares(disk, directory)) ? sparesIn(found) : [];
  const repairs = found.repairs
    .filter(({ path }) => !spares.some(({ name }) => name === basename(path)))
    .map((repair) => (missingEnd ? keepingCutEnd(found, repair) : repair));
  // This process will use the same names for other segments.
  if (names.includes(positionsName) && !missingEnd) {
    repairs.push({ kind: 'remove', path: join(directory, positionsName) });
  }
  await applyRepairs(store, remover, repairs);
  if (evidence.damagedPages.length > 0) remover.markDamaged(checkpointName);
  const damaged = found.findings.filter((one) => one.severity === 'warning' && !one.mayBeCrash);
  const files =
    new Set(damaged.map(({ path }) => path)).size +
    Number(remover.isDamaged(checkpointName) || missingEnd !== undefined);
  if (!found.fromCheckpoint) await checkpoint.drop();
  const awaitsAdmission = await isUnadmitted(disk, directory);
  return {
    ...found,
    names,
    spares,
    awaitsAdmission,
    damage: { files, hasLostPages: lostPages !== undefined },
  };
}

/** Opens the checkpoint, and starts to read the log after it. */
async function gatherEvidence(
  store: DiskRaftStoreOptions,
  names: readonly string[],
  keeper: CheckpointKeeper,
  onSnapshot: ((snapshot: Snapshot) => void) | undefined,
): Promise<Evidence> {
  const { directory, disk, hasOtherVoters = false } = store;
  const notes = await readLogNotes(disk, directory, { isAlone: !hasOtherVoters });
  const stale = await findStaleSegments({ disk, directory, names, notes });
  const verifiesAll = store.verifiesAll === true || notes.isLiveCopy;
  const scope = { allSnapshots: verifiesAll, stale };
  // Scan the log after the checkpoint while the checkpoint's tables are being loaded.
  let begun: Promise<Scan> | undefined;
  await keeper.open(names, (meta) => {
    begun = meta && scanFor(store, meta, scope);
    // Avoid an unhandled rejection. The error is thrown when the scan is awaited.
    begun?.catch(() => {});
  });
  const checked = verifiesAll && keeper.meta ? await checkCheckpoint(disk, directory) : undefined;
  // Opening the file does not check that its tables agree with each other.
  if (checked && !checked.generation) await keeper.abandon(checked.damages[0]?.what);
  const damagedPages = checked?.damagedPages ?? [];
  const { meta: checkpoint } = keeper;
  if (checkpoint === undefined) await begun;
  const data = onSnapshot && checkpoint && damagedPages.length === 0 && keeper.read(checkpoint);
  if (checkpoint && data) onSnapshot?.({ meta: checkpoint, data });
  async function scanFrom(from: SnapshotMeta | undefined): Promise<Scan> {
    const scanning = (from && begun) ?? scanFor(store, from, scope);
    begun = undefined;
    const scanned = await scanning;
    if (from === undefined || !errorIn(scanned)) return scanned;
    // The entries before the checkpoint only serve lagging followers, so do without them.
    return scanFor({ ...store, trailingBytes: 0 }, from, scope);
  }
  return { directory, names, notes, hasOtherVoters, checkpoint, damagedPages, scanFrom };
}

/**
 * Reaches a verdict. If it is a refusal and `autoRecovery` is set, the repairs suggested for the
 * first error are applied, and the verdict on what remains is returned.
 */
async function cutIfAllowed(
  store: DiskRaftStoreOptions,
  remover: FileRemover,
  evidence: Evidence,
): Promise<Verdict> {
  const verdict = await reachVerdict(evidence);
  const error = errorIn(verdict.found);
  const hasOtherOptions = verdict.isAlone && store.onLoss === 'refuse';
  if (!store.autoRecovery || error?.remedy === undefined || hasOtherOptions) return verdict;
  for (const finding of verdict.found.findings) logFinding(store.logger, finding);
  if (error.remedy.length > 0) {
    const what = `--auto-recovery has cut the log in ${basename(error.path)}, where ${error.what}`;
    await noteMissingEntries(store, verdict.isAlone, what);
  }
  await applyRepairs(store, remover, error.remedy);
  return reachVerdict({ ...evidence, notes: { ...evidence.notes, isLiveCopy: false } });
}

/** A member that has lost entries must not vote until it has them again. */
async function noteMissingEntries(
  store: DiskRaftStoreOptions,
  isAlone: boolean,
  what: string,
): Promise<void> {
  await noteLoss(store, isAlone, what);
  const isServer = store.hasOtherVoters !== undefined;
  if (isServer && !isAlone) await markUnadmitted(store.disk, store.directory);
}

async function noteLoss(
  store: DiskRaftStoreOptions,
  isAlone: boolean,
  what: string,
): Promise<void> {
  const { directory, disk, logger, onLoss } = store;
  if (!isAlone || onLoss !== 'record') return logger.warn({ what }, 'the files are incomplete');
  logger.error({ what }, 'acknowledged data is lost');
  await recordLoss(disk, directory, what);
}

/** When entries are known to be missing, a damaged last write is not a torn one, so a copy stays. */
function keepingCutEnd({ log }: Scan, repair: Repair): Repair {
  const segment = log.segments.find(({ name }) => name === basename(repair.path));
  const cutsDamage = repair.kind === 'close' && segment?.end === 'damaged';
  return cutsDamage ? { ...repair, kind: 'salvage' } : repair;
}

/** Returns the open segments that were never written to. The scan lists them in counter order. */
function sparesIn({ log }: Scan): KeptSpare[] {
  return log.segments
    .filter(
      ({ end, fileBytes, usedBytes }) =>
        end === 'zeros' && usedBytes === 0 && fileBytes % blockBytes === 0,
    )
    .flatMap(({ fileBytes, name }) =>
      openSegments([name]).map((open) => ({ ...open, sizeBytes: fileBytes })),
    );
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

/** Reads what is needed to start from a checkpoint or, without one, from the newest intact snapshot. */
function scanFor(
  store: DiskRaftStoreOptions,
  checkpoint: SnapshotMeta | undefined,
  scope: Pick<ScanOptions, 'allSnapshots' | 'stale'>,
): Promise<Scan> {
  const { disk, directory, trailingEntries, logMemoryBytes: memoryBytes, pagesStay } = store;
  const trailingBytes = checkpoint
    ? bytesBefore(checkpoint, store.trailingBytes)
    : Math.min(store.trailingBytes ?? maxBytesBefore, maxBytesBefore);
  const kept = { trailingEntries, trailingBytes, memoryBytes, pagesStay };
  return scan({ disk, directory, checkpoint, ...scope, ...kept });
}
