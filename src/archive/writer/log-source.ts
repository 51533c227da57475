import type { Index } from '../../base/ids.ts';
import type { CommittedRange } from '../../raft/committed-log.ts';
import type { Snapshot } from '../../raft/types.ts';

/** Access to this server's committed log and on-disk snapshots. */
export interface LogSource {
  /**
   * Reads committed entries starting at `from`, up to `maxBytes` of data, though a single entry may
   * exceed that. The caller owns the returned entries.
   */
  read(from: Index, maxBytes: number): Promise<CommittedRange>;
  /**
   * Opens the latest snapshot, which the caller must release. Returns undefined if there is none,
   * in which case the log still starts at its very first entry.
   */
  openSnapshot(): Promise<Snapshot | undefined>;
  /** Asks the server to take a snapshot ahead of schedule. */
  wantSnapshot(): void;
  /** Lets the server discard the entries before `index`, which the archive has no more use for. */
  retainFrom(index: Index): void;
}
