import { SharedMemoryAccount } from '../cluster/raft-thread/shared-memory-account.ts';
import { loadNativeAddon } from '../native/addon.ts';
import { type Config, memoryBudget } from '../operations/settings/config.ts';
import { pageBytes } from '../protocol/commands.ts';
import { firstSnapshot } from '../raft/snapshots.ts';
import { availableMemoryBytes } from '../runtime/process/memory.ts';
import { removeCheckpoint } from '../storage/checkpoint/remove-checkpoint.ts';
import { fastestCrc } from '../storage/disk/fastest-crc.ts';
import { NodeDisk } from '../storage/disk/node-disk.ts';
import { NodeScratchFile } from '../storage/disk/scratch-file.ts';
import { StorageError } from '../storage/errors.ts';
import { logAccess, logChecks } from '../storage/log/log-access.ts';
import { PageStore } from '../vfs/page-store.ts';

/** A witness reads no pages. They are in memory only from a write until the next checkpoint. */
const witnessDataBytes = 16 * 1024 ** 2;

/**
 * The size of the memory for the data of all databases. By default it is half of the memory of the machine, because pages that have
 * changed since the last checkpoint may take as much again for a while.
 */
function memoryWithoutLimit({ memory, witness }: Config): number {
  return memory ?? (witness ? witnessDataBytes : availableMemoryBytes() / 2);
}

/** The size of the page cache. Under a memory limit it is a share of that limit by default. */
export function memoryForData(config: Config): number {
  const cacheBytes = memoryBudget(config)?.cacheBytes ?? Number.POSITIVE_INFINITY;
  return Math.min(cacheBytes, memoryWithoutLimit(config));
}

/** The log has so many bytes behind a snapshot or a checkpoint when the next one begins. */
export function snapshotThresholdBytes(config: Config): number {
  return Math.min(config.maxLogSize, memoryForData(config) / 8);
}

/**
 * @param directory for pages that do not fit into the memory
 * @param fatal called when such a page cannot be read
 */
export function createPageStore(
  config: Config,
  directory: string,
  fatal: (error: unknown) => void,
): PageStore {
  const { maxDatabaseSize = Number.POSITIVE_INFINITY } = config;
  const cacheBytes = memoryForData(config);
  // The limit of a cgroup makes the cache smaller, but must not make any write fail.
  const allBytes = config.memoryLimit === undefined ? memoryWithoutLimit(config) : cacheBytes;
  const limits = {
    transactionPages: config.maxTransactionPages ?? Number.POSITIVE_INFINITY,
    databasePages: Math.floor(maxDatabaseSize / pageBytes),
    allPages: Math.floor(allBytes / pageBytes),
    cachedPages: Math.floor(cacheBytes / pageBytes),
    repeatedLogBytes: firstSnapshot.mostLeft * snapshotThresholdBytes(config),
  };
  const { addon } = loadNativeAddon();
  const checksum = fastestCrc(addon);
  const garbage = addon && new SharedMemoryAccount((bytes) => addon.adjustExternalMemory(bytes));
  const spillFile = { kind: 'file', checksum, failed: fatal } as const;
  return new PageStore(limits, {
    createSpillFile: () => Object.assign(new NodeScratchFile(directory), spillFile),
    logAccess: {
      ...logAccess,
      ...logChecks(checksum),
      failed: (cause) => void logIsDamaged(directory, cause).then(fatal),
    },
    onGivenBack: garbage && ((slab) => garbage.add(slab)),
  });
}

/** Makes the next start check the whole log. Returns the error with which the server ends. */
async function logIsDamaged(directory: string, cause: unknown): Promise<StorageError> {
  const nextStep = 'Start the server again: it checks the whole log';
  const error = new StorageError(directory, undefined, 'a page in the log is damaged', nextStep);
  error.cause = cause;
  // Without a checkpoint there is nothing to remove: then the log was checked already.
  await removeCheckpoint(new NodeDisk(), directory).catch(() => {});
  return error;
}
