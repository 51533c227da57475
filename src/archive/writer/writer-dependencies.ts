import type { Clock } from '../../base/clock.ts';
import type { Index, Instant } from '../../base/ids.ts';
import type { TimelineStart } from '../format/timeline.ts';
import type { WriterLeaseDependencies } from '../lease/writer-lease.ts';
import type { BufferSizes } from './buffer-sizes.ts';
import type { DigestUploadDependencies } from './digest-upload.ts';
import type { LogSource } from './log-source.ts';

export interface ArchiveWriterDependencies
  extends WriterLeaseDependencies,
    DigestUploadDependencies {
  readonly source: LogSource;
  readonly sizes: BufferSizes;
  /**
   * Asks the leader for its latest index, which covers every write acknowledged before the request.
   * Rejects if the leader does not respond or does not support the request.
   */
  readonly newestEntry: () => Promise<Index>;
  /** Returns the addresses of the other members. */
  readonly otherAddresses: () => Promise<readonly string[]>;
  /** Checks whether the network says that no process is at an address. */
  readonly isVacant: (address: string) => Promise<boolean>;
  /**
   * Checks that every member that archives has the same first key as this server. Resolves to the
   * reason why not, or to undefined if all have it.
   */
  readonly obstacleToKey: () => Promise<string | undefined>;
  /** Called once for each name that a command has erased, decoded as Latin-1. */
  readonly onErasure: (name: string, acceptedMs: number) => void;
  /** Whether this server's data has been in an encrypted archive. */
  readonly wasEncrypted: boolean;
  /** Called when this server starts a timeline other than the first. */
  readonly onTimeline: (number: number, start: TimelineStart) => void;
  /** Raises the condition that acknowledged data is lost. */
  readonly recordLoss: (what: string) => Promise<void>;
  /** Called when an object turns out to be missing or corrupt. */
  readonly onDamage: (what: string) => void;
  /**
   * The `createdMs` of the archive that this server has last seen at this location, or 0 if that
   * archive had none. Undefined if the server has never seen one there.
   */
  readonly knownCreatedMs: number | undefined;
  /** Stores `knownCreatedMs` for the server's next start. */
  readonly rememberArchive: (createdMs: number) => Promise<void>;
  /** The longest interval between two verifications, each of which reads every object. */
  readonly verifyIntervalMs: number;
  readonly verifyBytesPerSecond: number;
  /** When this server started. */
  readonly startedAt: Instant;
  /** The target delay until a new entry is archived, assuming a responsive store. */
  readonly intervalMs: number;
  /** The retention period for point-in-time restores. */
  readonly keepMs: number;
  /**
   * The typical latency of a message between servers. Used only when the leader runs the C
   * implementation of dqlite.
   */
  readonly latencyMs: number;
  /** Times the tasks that need not be punctual. The default is `clock`. */
  readonly tickClock?: Clock;
  /** Called when `ArchiveWriter.progress` may have changed. */
  readonly onProgress?: () => void;
}
