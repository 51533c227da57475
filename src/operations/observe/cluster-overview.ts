import type { Condition } from './condition-table.ts';

/** A member, as the servers see it together. */
export type MemberOverview = {
  readonly id: bigint;
  readonly address: string;
  readonly role: string;
  /** See --witness. Absent, too, when the member does not answer. */
  readonly isWitness?: true;
  /** Its data directory has files that differed from those of the cluster. */
  readonly hasSetAside?: true;
  /** `leader`, `follower` and so on. Undefined when the member does not answer, or is a C server. */
  readonly state: string | undefined;
  readonly answers: boolean;
  /** A server without data answers at its address. */
  readonly isEmpty: boolean;
  readonly version: string | undefined;
  /** How many entries of the log it does not have yet. From the leader, or from the member itself if the leader does not tell. */
  readonly lag: number | undefined;
  /** For how long its log has not followed the leader, or the leader has not heard of it. Undefined when it follows. */
  readonly behindMs: number | undefined;
  /** Why its log does not follow. */
  readonly problem: string | undefined;
  /** The members to which it cannot connect, although they answer this server. */
  readonly cannotReach: readonly string[];
};

/** The whole cluster, and what its operator can do. */
export type ClusterOverview = {
  /** Its name. Undefined when it has none, or when this server has no cluster yet. */
  readonly cluster: string | undefined;
  readonly leader: { readonly id: bigint; readonly address: string } | undefined;
  readonly members: readonly MemberOverview[];
  /** How many more voters may fail before writes stop. Undefined: writes are not possible now. */
  readonly survives: number | undefined;
  /** What is wrong with the cluster or its members, the most urgent first. Absent before 0.3.0. */
  readonly conditions?: readonly Condition[];
  /** What to do next, the most urgent first. Empty when all is well. */
  readonly advice: readonly string[];
};
