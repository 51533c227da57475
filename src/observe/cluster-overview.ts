import type { ContactFailure } from '../protocol/report.ts';
import type { Bottleneck } from './bottlenecks.ts';
import type { Condition } from './condition-table.ts';

/** The state of one member, combined from the reports of all servers. */
export type MemberOverview = {
  readonly id: bigint;
  readonly address: string;
  readonly role: string;
  /** Set if the member is a witness (see --witness). Absent if the member doesn't respond. */
  readonly isWitness?: true;
  /** Set if the member has moved files aside because they diverged from the cluster's data. */
  readonly hasSetAside?: true;
  /** Set if the member is a voter that has lost state, and does not vote yet. */
  readonly awaitsAdmission?: true;
  /** Set if the reason is an outdated data directory. */
  readonly isOutdated?: true;
  /**
   * The Raft state, such as `leader` or `follower`. Undefined if the member doesn't respond or is a
   * C server.
   */
  readonly state: string | undefined;
  readonly answers: boolean;
  /** Why the local server got no answer. */
  readonly failure?: ContactFailure;
  /** Whether a server without data responds at the member's address. */
  readonly isEmpty: boolean;
  /** Set if a server of another cluster responds at the member's address. */
  readonly isForeign?: true;
  readonly version: string | undefined;
  /**
   * The number of log entries that the member is missing, according to the leader or, failing that,
   * to the member itself. Undefined if neither knows.
   */
  readonly lag: number | undefined;
  /**
   * How long the member has been lagging or out of contact with the leader. Undefined if it is
   * keeping up.
   */
  readonly behindMs: number | undefined;
  /** Why the member's log is not keeping up. */
  readonly problem: string | undefined;
  /**
   * The members that this member cannot connect to, even though the local server can reach them.
   */
  readonly cannotReach: readonly string[];
  /** The reasons for `cannotReach`, by address, if the member reports them. */
  readonly linkFailures?: { readonly [address: string]: ContactFailure };
};

/** The state of the whole cluster, with advice for its operator. */
export type ClusterOverview = {
  /** The cluster's name. Undefined if it has none, or if this server has no cluster yet. */
  readonly cluster: string | undefined;
  readonly leader: { readonly id: bigint; readonly address: string } | undefined;
  readonly members: readonly MemberOverview[];
  /**
   * How many more voters can fail before writes stop. Undefined if writes are currently impossible.
   */
  readonly survives: number | undefined;
  /** The problems of the cluster and its members, most urgent first. */
  readonly conditions: readonly Condition[];
  /** What limits the cluster's speed. Absent if nothing is known to. */
  readonly bottlenecks?: readonly Bottleneck[];
  /** The operator's next steps, most urgent first. Empty if the cluster is healthy. */
  readonly advice: readonly string[];
};
