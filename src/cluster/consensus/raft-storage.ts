import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { EarlyCheckpoints } from '../../storage/checkpoint/checkpoint-pace.ts';
import { type DiskBackend, openDisk } from '../../storage/disk/open-disk.ts';
import { DiskRaftStore } from '../../storage/raft-store.ts';

/** Where the log is and how it is written. Plain data, which may cross to another thread. */
export interface RaftStorageOptions {
  /** An existing directory that no other process uses. */
  readonly directory: string;
  readonly disk: DiskBackend | 'auto';
  /** How many entries stay in the log after a snapshot that contains them. */
  readonly trailingEntries: number;
  /** Most bytes of the segments with these entries. Unlimited by default. */
  readonly trailingBytes?: number;
  /** Databases of this size or more have checkpoints. */
  readonly checkpointFromBytes?: number | undefined;
  /** Databases of this size or more may not fit into the memory. */
  readonly nonResidentFromBytes?: number | undefined;
  /** The store is for a server, and not for a command: see `DiskRaftStoreOptions`. */
  readonly expectsEntries?: boolean;
  /** See `DiskRaftStoreOptions`. */
  readonly logMemoryBytes?: number;
  readonly pagesStay?: boolean;
  readonly earlyCheckpoints?: EarlyCheckpoints;
  /** Whether damaged segments are moved aside. Otherwise the server refuses to start. */
  readonly autoRecovery: boolean;
}

/** Opens the log, the vote and the snapshots in a data directory, for the calling thread. */
export function openRaftStore(
  options: RaftStorageOptions,
  clock: Clock,
  logger: Logger,
): DiskRaftStore {
  const { directory, trailingEntries, autoRecovery, checkpointFromBytes, nonResidentFromBytes } =
    options;
  const trailingBytes = options.trailingBytes ?? Number.POSITIVE_INFINITY;
  const { disk } = openDisk(options.disk);
  return new DiskRaftStore({
    disk,
    directory,
    clock,
    logger,
    trailingEntries,
    trailingBytes,
    autoRecovery,
    checkpointFromBytes,
    nonResidentFromBytes,
    expectsEntries: options.expectsEntries === true,
    logMemoryBytes: options.logMemoryBytes,
    pagesStay: options.pagesStay,
    earlyCheckpoints: options.earlyCheckpoints,
  });
}
