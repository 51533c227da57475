import type { Instant, ServerId } from '../../base/ids.ts';
import type { CapabilityReport } from '../../protocol/capabilities.ts';
import type { EntryName } from '../../protocol/log.ts';
import type { Founding, Report } from '../../protocol/report.ts';
import type { MemberLog, ResponseOf } from '../../protocol/responses.ts';
import type { Transition } from '../../raft/events.ts';

/** A leader's id and address. */
export type Leader = NonNullable<Transition['leader']>;

/**
 * The state of a server that runs on a copied data directory. The clone of a cluster's only member
 * is `isolated`: it has no peers to disturb, so it serves its own data. Any other is `excluded`.
 */
export type CloneState = 'excluded' | 'isolated';

/** The requests that a server sends to a member that its client cannot reach. */
export interface MemberRequests {
  /** Rejects with `memberUnreachable`. */
  report(address: string): Promise<Report>;
  /** Rejects with `memberUnreachable`. */
  describe(address: string): Promise<ResponseOf<'metadata'>>;
  /** Rejects with `memberUnreachable`. */
  setWeight(address: string, weight: bigint): Promise<void>;
}

/** The requests that this server sends to other servers on behalf of its clients. */
export interface ClusterView {
  /** Absent if the server has no network, as in the simulator. */
  readonly members?: MemberRequests;
  /**
   * Asks the voters who the leader is. A spare (a member that neither votes nor receives the log)
   * has no other way to find out, because the leader does not contact it. Resolves to undefined if
   * no voter names a leader within about a second.
   */
  findLeader(): Promise<Leader | undefined>;
  /**
   * Asks the leader for its last applied entry. The leader confirms its leadership before it
   * responds. Rejects with `notLeader` if no leader responds in time, or if the leader does not
   * support this request.
   */
  newestEntry(): Promise<EntryName>;
  /**
   * Returns a time T such that this server is known to have applied every write that was
   * acknowledged before T. If this optional method is absent, `FollowerReads` derives such a time
   * from its own requests to the leader.
   */
  currentAt?(): Instant;
  /**
   * Returns the log position of each member, or an empty list if this server is not the leader.
   * Rejects with a DqliteError if the server is shutting down.
   */
  memberLogs(): Promise<readonly MemberLog[]>;
  /**
   * Asks the server at `address` to identify itself. Resolves to undefined if there is no server or
   * it does not identify itself, and to `stalled` if a process is listening but does not respond in
   * time.
   */
  serverAt(
    address: string,
  ): Promise<
    | (Pick<Report, 'id' | 'address' | 'lineage' | 'version' | 'wasMember'> & CapabilityReport)
    | 'stalled'
    | undefined
  >;
  /**
   * Returns whether the member `id` currently has a connection open to this server. A follower
   * needs such a connection to send its Raft responses to the leader.
   */
  isConnected(id: ServerId): Promise<boolean>;
  /**
   * Returns this server's identity and state, in response to another server's `inquire` request.
   * @param proposal the new cluster that the other server proposes to create
   */
  report(proposal: Founding | undefined): Promise<Report>;
}
