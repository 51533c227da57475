import type { Index, Instant } from '../base/ids.ts';
import type { DigestUploadDependencies } from './digest-upload.ts';
import type { LogSource } from './log-source.ts';
import type { TimelineCause } from './timeline.ts';
import type { LeaseDependencies } from './writer-lease.ts';

export interface ArchiveWriterDependencies extends LeaseDependencies, DigestUploadDependencies {
  readonly source: LogSource;
  /**
   * Asks the leader for its newest entry: everything that was acknowledged before the question has at most this index. Rejects when
   * the leader does not answer, or does not know the question.
   */
  readonly newestEntry: () => Promise<Index>;
  /** Whether all members can continue an archive of format 2. */
  readonly membersKnowFormat: () => Promise<boolean>;
  /** Called when this server begins a timeline after another one. */
  readonly onTimeline: (number: number, cause: TimelineCause) => void;
  /** When this server started. */
  readonly startedAt: Instant;
  /** After this time a new entry is in the archive, if the archive answers quickly. */
  readonly intervalMs: number;
  /** For how long the states of the databases can be restored. */
  readonly keepMs: number;
  /** How long a message between servers takes usually. It is of use only while a C server leads. */
  readonly latencyMs: number;
}
