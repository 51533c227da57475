import type { Clock } from '../base/clock.ts';
import type { Logger } from '../base/logger.ts';
import type { EarlyCheckpoints } from './checkpoint/checkpoint-pace.ts';
import type { Disk } from './disk/disk.ts';

/** The dependencies and the settings of a `DiskRaftStore`. */
export interface DiskRaftStoreOptions {
  readonly disk: Disk;
  /** The data directory. It exists, and this process holds its lock. */
  readonly directory: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** How many entries that a snapshot covers stay in the log, for followers that are a little behind. */
  readonly trailingEntries: number;
  /** Limits the bytes of segments that hold only such entries; unlimited by default. */
  readonly trailingBytes?: number;
  /**
   * `load` repairs a damaged log that it would otherwise refuse, and moves the damaged segments aside. Acknowledged writes
   * may be lost.
   */
  readonly autoRecovery: boolean;
  /** Length of an open segment, a multiple of 4096. */
  readonly segmentBytes?: number;
  /** How many zeroed segments are kept ready. */
  readonly spareSegments?: number;
  /** A server that has started takes part in an election soon, and gets an entry: space for it is made at once. */
  readonly expectsEntries?: boolean;
  /** `load` leaves the data of older entries on the disk when the log has more than this. Undefined: never. */
  readonly logMemoryBytes?: number | undefined;
  /** Entries of `load` may be parts of transactions whose pages stay in the log. The state machine has to know that: see `Applied`. */
  readonly pagesStay?: boolean | undefined;
  /** Databases of this size or more have checkpoints. */
  readonly checkpointFromBytes?: number | undefined;
  /** Undefined: the store never asks for a checkpoint. */
  readonly earlyCheckpoints?: EarlyCheckpoints | undefined;
  /** Called when such a checkpoint is due. */
  readonly onCheckpointDue?: (() => void) | undefined;
  /** Databases of this size or more may not fit into the memory: they are restored from a checkpoint, and not from a snapshot. */
  readonly nonResidentFromBytes?: number | undefined;
}
