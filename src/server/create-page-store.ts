import { SharedMemoryAccount } from '../cluster/raft-thread/shared-memory-account.ts';
import { pageBytes } from '../protocol/commands.ts';
import { firstSnapshot } from '../raft/snapshots.ts';
import { loadNativeAddon } from '../runtime/native/addon.ts';
import { availableMemoryBytes } from '../runtime/process/memory.ts';
import { type Config, memoryBudget } from '../settings/config.ts';
import { fastestCrc } from '../storage/disk/fastest-crc.ts';
import { NodeScratchFile } from '../storage/disk/scratch-file.ts';
import { RestartNeededError } from '../storage/errors.ts';
import { logAccess, logChecks } from '../storage/log/log-access.ts';
import { PageStore } from '../vfs/page-store.ts';

/**
 * The page memory of a witness. It can be small, because a witness never reads pages and holds them
 * only from a write until the next checkpoint.
 */
const witnessDataBytes = 16 * 1024 ** 2;

/**
 * Returns the memory available for database pages when there is no memory limit. The default is
 * half of the machine's memory, because pages modified since the last checkpoint can temporarily
 * double the usage.
 */
function memoryWithoutLimit({ memory, witness }: Config): number {
  return memory ?? (witness ? witnessDataBytes : availableMemoryBytes() / 2);
}

/**
 * Returns the size of the page cache. Under a memory limit, it defaults to a share of that limit.
 */
export function memoryForData(config: Config): number {
  const cacheBytes = memoryBudget(config)?.cacheBytes ?? Number.POSITIVE_INFINITY;
  return Math.min(cacheBytes, memoryWithoutLimit(config));
}

/**
 * Returns how many bytes of log may accumulate after a snapshot or checkpoint before the next one
 * starts.
 */
export function snapshotThresholdBytes(config: Config): number {
  return Math.min(config.maxLogSize, memoryForData(config) / 8);
}

/**
 * @param directory where to spill pages that don't fit in memory
 * @param fatal called if a spilled page cannot be read back
 */
export function createPageStore(
  config: Config,
  directory: string,
  fatal: (error: unknown) => void,
): PageStore {
  const { maxDatabaseSize = Number.POSITIVE_INFINITY } = config;
  const cacheBytes = memoryForData(config);
  // `allBytes` sets the page store's overall limit, beyond which writes can fail. Derive it from
  // the cache size only if --memory-limit was set. A cgroup limit also shrinks the cache, but must
  // not cause writes to fail.
  const allBytes = config.memoryLimit === undefined ? memoryWithoutLimit(config) : cacheBytes;
  const limits = {
    transactionPages: config.maxTransactionPages ?? Number.POSITIVE_INFINITY,
    databasePages: Math.floor(maxDatabaseSize / pageBytes),
    allPages: Math.floor(allBytes / pageBytes),
    cachedPages: Math.floor(cacheBytes / pageBytes),
    repeatedLogBytes: firstSnapshot.maxLeft * snapshotThresholdBytes(config),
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
      failed: (cause) =>
        fatal(new RestartNeededError(directory, undefined, 'a page in the log is damaged', cause)),
    },
    pageChecksum: checksum,
    onGivenBack: garbage && ((slab) => garbage.add(slab)),
  });
}
