import type { Clock } from '../base/clock.ts';
import type { Logger } from '../base/logger.ts';
import type { EarlyCheckpoints } from './checkpoint/checkpoint-pace.ts';
import type { Disk } from './disk/disk.ts';

export interface DiskRaftStoreOptions {
  readonly disk: Disk;
  /** The data directory. It must exist and be locked by this process. */
  readonly directory: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * The number of entries covered by a snapshot that are retained in the log for slightly lagging
   * followers.
   */
  readonly trailingEntries: number;
  /**
   * The maximum total size of the log segments that are retained only for lagging followers (see
   * `trailingEntries`). Unlimited by default.
   */
  readonly trailingBytes?: number;
  /**
   * The maximum size of the old log that is retained for a reader outside Raft, such as a backup,
   * which reports its progress through `retainForReader`. None is retained by default.
   */
  readonly maxUnreadBytes?: number;
  /**
   * Makes `load` repair a corrupt log that it would otherwise reject, moving the corrupt segments
   * aside. This may lose acknowledged writes.
   */
  readonly autoRecovery: boolean;
  /** Whether the cluster has other voters. If so, a log that has lost entries needs admission. */
  readonly hasOtherVoters?: boolean | undefined;
  /**
   * What `load` does if acknowledged data is lost and no leader will send it again. It can `refuse`,
   * so that the caller may try other sources, or `record` the loss and continue. By default, it
   * continues and leaves the evidence in place.
   */
  readonly onLoss?: 'refuse' | 'record' | undefined;
  /** Whether `load` verifies the checkpoint's pages and the snapshots, which it otherwise postpones. */
  readonly verifiesAll?: boolean | undefined;
  /** Whether to maintain the files `appended` and `positions`, which reveal the loss of a segment. */
  readonly keepsAppendNote?: boolean;
  /** Whether to maintain the file `reserve`, which lets a server start on a full disk. */
  readonly keepsReserve?: boolean;
  /** The length of an open segment. Must be a multiple of 4096. */
  readonly segmentBytes?: number;
  /** The number of zeroed segments to keep ready. */
  readonly spareSegments?: number;
  /**
   * Whether to preallocate a log segment during `load`, instead of waiting for the first append.
   * This helps a restarted server, which will soon take part in an election and receive an entry.
   */
  readonly expectsEntries?: boolean;
  /**
   * If the log is larger than this, `load` leaves the payloads of older entries on disk. Unlimited
   * if undefined.
   */
  readonly logMemoryBytes?: number | undefined;
  /**
   * Allows `load` to return the parts of large transactions without their pages, which stay in the
   * on-disk log. The state machine must support this (see `Applied`).
   */
  readonly pagesStay?: boolean | undefined;
  /** Checkpoints are written once the databases total at least this many bytes. */
  readonly checkpointFromBytes?: number | undefined;
  /**
   * The thresholds at which the store asks for a checkpoint ahead of Raft's schedule, to shorten
   * the log that a restart must replay. If undefined, it never does.
   */
  readonly earlyCheckpoints?: EarlyCheckpoints | undefined;
  /** Called when a page turns out to be damaged in memory. The server must restart. */
  readonly onDamagedMemory?: ((error: Error) => void) | undefined;
  /** Called when an early checkpoint is due. */
  readonly onCheckpointDue?: (() => void) | undefined;
  /** Called when a snapshot would free disk space, even if nothing has changed since the last one. */
  readonly onOversized?: (() => void) | undefined;
  /**
   * Databases of this size or more may not fit in memory, so they are restored from a checkpoint
   * instead of a snapshot.
   */
  readonly nonResidentFromBytes?: number | undefined;
}
