import type { Index } from '../base/ids.ts';
import type { CommittedRange } from '../raft/committed-log.ts';
import type { Snapshot } from '../raft/types.ts';

/** The committed log of this server, and its snapshots on the disk. */
export interface LogSource {
  /** Committed entries from `from` on. They have `maxBytes` of data at most, or there is only one. They belong to the caller. */
  read(from: Index, maxBytes: number): Promise<CommittedRange>;
  /** Opens the newest snapshot. The caller releases it. Undefined: the server has none, and its log is whole. */
  openSnapshot(): Promise<Snapshot | undefined>;
}
