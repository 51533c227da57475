import { loadNativeAddon } from '../native/addon.ts';
import { pageBytes } from '../protocol/commands.ts';
import { firstSnapshot } from '../raft/snapshots.ts';
import { removeCheckpoint } from '../storage/checkpoint/remove-checkpoint.ts';
import { StorageError } from '../storage/errors.ts';
import { fastestCrc } from '../storage/fastest-crc.ts';
import { logAccess, logChecks } from '../storage/log-access.ts';
import { NodeDisk } from '../storage/node-disk.ts';
import { NodeScratchFile } from '../storage/scratch-file.ts';
import { PageStore } from '../vfs/page-store.ts';
import { availableMemoryBytes } from './process/memory.ts';
import type { Config } from './settings/config.ts';
import { SharedMemoryAccount } from './thread/shared-memory-account.ts';

/** A witness reads no pages. They are in memory only from a write until the next checkpoint. */
const witnessDataBytes = 16 * 1024 ** 2;

/**
 * The size of the memory for the data of all databases. By default it is half of the memory of the machine, because pages that have
 * changed since the last checkpoint may take as much again for a while.
 */
export function memoryForData({ memory, witness }: Config): number {
  return memory ?? (witness ? witnessDataBytes : availableMemoryBytes() / 2);
}

/** The log has so many bytes behind a snapshot or a checkpoint when the next one begins. */
export function snapshotThresholdBytes(config: Config): number {
  return Math.min(config.maxLogSize, memoryForData(config) / 8);
}

/**
 * @param directory for pages that have no room in memory
 * @param fatal called when such a page cannot be read
 */
export function createPageStore(
  config: Config,
  directory: string,
  fatal: (error: unknown) => void,
): PageStore {
  const { maxDatabaseSize = Number.POSITIVE_INFINITY } = config;
  const store = new PageStore({
    transactionPages: config.maxTransactionPages ?? Number.POSITIVE_INFINITY,
    databasePages: Math.floor(maxDatabaseSize / pageBytes),
    allPages: Math.floor(memoryForData(config) / pageBytes),
  });
  store.repeatedLog.mostBytes = firstSnapshot.mostLeft * snapshotThresholdBytes(config);
  const { addon } = loadNativeAddon();
  const checksum = fastestCrc(addon);
  store.memory.spilled.createFile = () =>
    Object.assign(new NodeScratchFile(directory), { checksum, failed: fatal });
  store.memory.spilled.logAccess = {
    ...logAccess,
    ...logChecks(checksum),
    failed: (cause) => {
      const nextStep = 'Start the server again: it checks the whole log';
      const error = new StorageError(
        directory,
        undefined,
        'a page in the log is damaged',
        nextStep,
      );
      error.cause = cause;
      // Without a checkpoint there is nothing to remove: then the log was checked already.
      const removed = removeCheckpoint(new NodeDisk(), directory).catch(() => {});
      void removed.then(() => fatal(error));
    },
  };
  if (addon !== undefined) {
    const garbage = new SharedMemoryAccount((bytes) => addon.adjustExternalMemory(bytes));
    store.memory.onGivenBack = (slab) => garbage.add(slab);
  }
  return store;
}
