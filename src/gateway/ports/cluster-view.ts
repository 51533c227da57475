import type { Instant, ServerId } from '../../base/ids.ts';
import type { EntryName } from '../../protocol/log.ts';
import type { Founding, Report } from '../../protocol/report.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import type { MemberLog, ResponseOf } from '../../protocol/responses.ts';
import type { Transition } from '../../raft/events.ts';

/** Id and address of a leader. */
export type Leader = NonNullable<Transition['leader']>;

/** Questions that this server asks other servers for its clients. */
export interface ClusterView {
  /**
   * Asks the voters who leads. A spare needs this, because the leader sends nothing to spares. Resolves with undefined
   * when no voter names a leader within about a second.
   */
  findLeader(): Promise<Leader | undefined>;
  /**
   * Asks the leader for the newest entry that it has applied. The leader proves that it leads before it answers. Rejects with
   * `notLeader` when no leader answers in time, or when the leader does not know this question.
   */
  newestEntry(): Promise<EntryName>;
  /** Everything that was acknowledged before this instant is applied here. Absent: only reads find that out. */
  currentAt?(): Instant;
  /**
   * How far the log of each member is. Empty unless this server leads. Rejects with a DqliteError when this server
   * stops.
   */
  memberLogs(): Promise<readonly MemberLog[]>;
  /** The server that answers at this address. Undefined when none does, or when it does not tell. `stalled`: a process listens there, but does not answer in time. */
  serverAt(
    address: string,
  ): Promise<Pick<Report, 'id' | 'address' | 'formats'> | 'stalled' | undefined>;
  /** Whether a member has a connection to this server at present. A leader hears its followers so. */
  isConnected(id: ServerId): Promise<boolean>;
  /** What this server tells another server about itself. @param proposal the cluster that the other server wants to found */
  report(proposal: Founding | undefined): Promise<Report>;
  /** The records of a change feed for which another server asks. */
  feedPiece(request: RequestOf<'changes'>): Promise<ResponseOf<'changes'>>;
}
