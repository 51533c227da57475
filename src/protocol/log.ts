import type { Index, ServerId, Term } from '../base/ids.ts';

/**
 * The role of a member. Voters elect the leader and form the quorum that commits entries. Standbys
 * replicate the log but do not count toward the quorum. Spares receive no entries.
 */
export type Role = 'voter' | 'standby' | 'spare';

/** A cluster member. Addresses are compared as plain strings. */
export interface Server {
  readonly id: ServerId;
  readonly address: string;
  readonly role: Role;
}

/** The members of the cluster, in the order in which they were added. */
export interface Configuration {
  readonly servers: readonly Server[];
}

/** A Raft log entry. */
export interface Entry {
  readonly index: Index;
  readonly term: Term;
  /**
   * A `command` modifies a database, and a `change` carries a new configuration. A `barrier` is a
   * no-op that a new leader appends, because it can commit entries from earlier terms only by
   * committing one from its own.
   */
  readonly type: 'command' | 'barrier' | 'change';
  /** The entry's payload, which consists of one or more 8-byte words. */
  readonly data: Buffer;
}

/**
 * Identifies an entry. If two logs contain an entry with the same index and term, they are
 * identical up to that entry (Raft paper, figure 3: Log Matching).
 */
export type EntryName = Pick<Entry, 'index' | 'term'>;
