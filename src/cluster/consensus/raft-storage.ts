import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import { type DiskBackend, openDisk } from '../../storage/disk/open-disk.ts';
import { DiskRaftStore } from '../../storage/raft-store.ts';
import type { DiskRaftStoreOptions } from '../../storage/store-options.ts';

/** Where and how the log is written. This is plain data, so it can be sent to another thread. */
export interface RaftStorageOptions
  extends Omit<DiskRaftStoreOptions, 'disk' | 'clock' | 'logger' | 'onCheckpointDue'> {
  readonly disk: DiskBackend | 'auto';
}

/** Opens the log, vote and snapshots in a data directory for use by the calling thread. */
export function openRaftStore(
  options: RaftStorageOptions,
  clock: Clock,
  logger: Logger,
  onCheckpointDue?: () => void,
): DiskRaftStore {
  const { disk } = openDisk(options.disk);
  return new DiskRaftStore({ ...options, disk, clock, logger, onCheckpointDue });
}
