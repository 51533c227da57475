import type { ErrorName } from '../base/errors.ts';
import type { PeerMessage } from './messages.ts';
import type { RestInLog } from './released-entry.ts';
import type {
  Configuration,
  Entry,
  EntryName,
  Index,
  Role,
  Server,
  ServerId,
  Snapshot,
  SnapshotMeta,
  Term,
  Vote,
} from './types.ts';

/**
 * Identifies a request to Raft (a proposal, read, membership change or leadership transfer), so
 * that its outcome can be matched to it. Tickets are never reused within a process.
 */
export type Ticket = number;

/**
 * A membership change, which affects one server at a time (Raft dissertation, section 4.1).
 *
 * `force` applies the change even if too few voters would remain to commit writes.
 * `knowsExtensions` means that the new server can decode every entry format (see `StateFormat`). If
 * it cannot, the leader first takes a snapshot that covers the entries in newer formats.
 */
export type Change =
  | {
      readonly kind: 'add';
      readonly id: ServerId;
      readonly address: string;
      readonly knowsExtensions?: boolean;
    }
  | { readonly kind: 'assign'; readonly id: ServerId; readonly role: Role; readonly force?: true }
  | { readonly kind: 'remove'; readonly id: ServerId; readonly force?: true }
  /**
   * Replaces member `id`, which has lost its data and cannot rejoin. The empty server `by`, at the
   * same address, takes its place with the role of spare. A single log entry performs both the
   * removal and the addition, so the number of members never drops.
   */
  | {
      readonly kind: 'replace';
      readonly id: ServerId;
      readonly by: ServerId;
      readonly knowsExtensions?: boolean;
    }
  /**
   * Changes the address of member `id`. If the configuration lists another member at the new
   * address, that member is given the old address of `id` as a placeholder until it reports its
   * actual one.
   */
  | { readonly kind: 'move'; readonly id: ServerId; readonly address: string };

/** The events that carry a request from this server's clients or operators. */
export type RequestEvent = Extract<
  Event,
  { readonly type: 'propose' | 'read' | 'committed' | 'change' | 'transfer' }
>;

/** An input to the Raft state machine. Its state changes only in response to events. */
export type Event =
  /** `Raft.nextDeadline` has been reached. */
  | { readonly type: 'tick' }
  | { readonly type: 'receive'; readonly from: Sender; readonly message: PeerMessage }
  | {
      readonly type: 'propose';
      /**
       * The proposals are rejected unless this server is the leader and its current term equals
       * `term`.
       */
      readonly term: Term;
      readonly proposals: readonly { readonly ticket: Ticket; readonly command: Buffer }[];
    }
  /**
   * A linearizable read (ReadIndex). It completes once a quorum confirms that this server was still
   * the leader when the event occurred.
   */
  | { readonly type: 'read'; readonly ticket: Ticket }
  /**
   * The leader has reported, through a channel other than Raft, that `entry` is committed. A
   * follower can therefore advance its commit index without waiting for the leader's next Raft
   * message.
   */
  | { readonly type: 'committed'; readonly ticket: Ticket; readonly entry: EntryName }
  | { readonly type: 'change'; readonly ticket: Ticket; readonly change: Change }
  /**
   * Transfers leadership. If `to` is undefined, the leader picks the voter with the longest log.
   */
  | { readonly type: 'transfer'; readonly ticket: Ticket; readonly to: ServerId | undefined }
  /** The `Persist` with this sequence number is now durable. */
  | { readonly type: 'persisted'; readonly write: number }
  /** This server's data directory is behind what another member remembers of it. */
  | { readonly type: 'outdated' }
  /** The leader of member `from` has committed `entry` in its own term. */
  | { readonly type: 'ledElsewhere'; readonly from: Sender; readonly entry: EntryName }
  /** This server's disk has filled up, or has free space again. */
  | { readonly type: 'space'; readonly lacking: boolean }
  /** Log or snapshot files are corrupt, and must be replaced by a new snapshot. */
  | { readonly type: 'filesDamaged' }
  /** Requests a snapshot as soon as possible, because it would reclaim a lot of disk space. */
  | { readonly type: 'snapshotWanted' }
  /** The entries up to `index` are no longer on disk, and must not be sent to anyone. */
  | { readonly type: 'logRemoved'; readonly index: Index }
  /**
   * This server is mostly idle, so the log may shrink its in-memory cache to the few entries that a
   * slightly lagging follower would need.
   */
  | { readonly type: 'idle' }
  /**
   * The snapshot requested by `Effects.takeSnapshot` is on disk. `meta` is undefined if the write
   * failed.
   */
  | {
      readonly type: 'snapshotTaken';
      readonly meta: SnapshotMeta | undefined;
      /** The uncompressed size of the snapshot's databases. */
      readonly sizeBytes?: number;
    }
  /**
   * The transfer requested by `Effects.shipSnapshot` has finished. `whole` is false if the
   * connection broke partway through.
   */
  | { readonly type: 'snapshotShipped'; readonly to: ServerId; readonly whole: boolean }
  /**
   * A snapshot chunk has arrived. This shows that the leader is alive while its heartbeats are
   * queued behind the snapshot.
   */
  | { readonly type: 'snapshotArriving'; readonly from: Sender; readonly term: Term }
  /** Part of a message has arrived from `peer`. */
  | { readonly type: 'messageArriving'; readonly peer: ServerId }
  /**
   * A follower reports that it is still receiving or storing the snapshot that this server sent in
   * `term`. It cannot respond to heartbeats in the meantime, because they are queued behind the
   * snapshot.
   */
  | { readonly type: 'snapshotKeepalive'; readonly peer: ServerId; readonly term: Term }
  /**
   * The read requested by `Effects.readEntries` has completed. `entries` is empty if they are no
   * longer on disk or could not be read.
   */
  | {
      readonly type: 'entriesRead';
      readonly to: ServerId;
      readonly from: Index;
      readonly entries: readonly Entry[];
    }
  /** The inbound connection from this peer has broken. The peer's process may have died. */
  | { readonly type: 'disconnected'; readonly peer: ServerId }
  /**
   * The outbound connection to this peer has broken. Unacknowledged messages may have been lost.
   */
  | { readonly type: 'unreachable'; readonly peer: ServerId };

/** The id and address that a peer announced when it connected. */
export interface Sender {
  readonly id: ServerId;
  readonly address: string;
  /**
   * Whether the peer is a witness, a server that votes but serves no clients (see
   * `RaftOptions.isWitness`). C dqlite servers and older dqlited releases are never witnesses.
   */
  readonly isWitness?: boolean | undefined;
}

/** Describes a leader whose history conflicts with this server's. See contradiction.ts. */
export interface Contradiction {
  /** The conflicting leader's address and term. */
  readonly leader: string;
  readonly term: Term;
  readonly why: string;
}

/**
 * The work that the driver must do in response to one event. The driver processes the fields in the
 * order in which they are declared here, and makes no decisions of its own.
 */
export interface Effects {
  /** A durable write. Writes are executed in order. */
  readonly persist: Persist | undefined;
  /**
   * Messages that do not depend on any write. They can be sent immediately, and may be reordered or
   * lost.
   */
  readonly send: readonly Outbound[];
  /** A snapshot from the leader to restore the state machine from. */
  readonly restore: Snapshot | undefined;
  /** A snapshot that is not needed and must be released. */
  readonly discard: Snapshot | undefined;
  /**
   * Committed entries for the state machine. Each entry is delivered exactly once, in log order.
   */
  readonly apply: readonly Applied[];
  /**
   * The outcomes of reads, changes, transfers and rejected proposals. They must be reported after
   * `apply`.
   */
  readonly settle: readonly Settlement[];
  /**
   * Requests a snapshot of the state machine as of the last entry in `apply`. The driver must
   * capture the state before it handles the next event, which may deliver more entries.
   */
  readonly takeSnapshot: SnapshotMeta | undefined;
  /**
   * Requests that the latest snapshot be read from disk and sent to a follower that has fallen too
   * far behind.
   */
  readonly shipSnapshot:
    | { readonly to: Server; readonly term: Term; readonly meta: SnapshotMeta }
    | undefined;
  /** Requests that evicted log entries be read back from disk. */
  readonly readEntries: readonly EntriesWanted[];
  /**
   * This server's new state in the cluster, if it changed. When a leader steps down, the transition
   * is delivered before `apply`.
   */
  readonly transition: Transition | undefined;
  /** A message that Raft ignored because no correct server would send it. */
  readonly ignored: Ignored | undefined;
}

/** The sender of an ignored message, and why it was ignored. */
export interface Ignored {
  readonly from: Sender;
  readonly why: string;
}

/** A message and its recipient. */
export interface Outbound {
  readonly to: { readonly id: ServerId; readonly address: string };
  readonly message: PeerMessage;
}

/**
 * A request to read log entries from disk, starting at index `from`. `to` is the follower that
 * needs them, or this server's own id if they are for its state machine. The read may stop once it
 * has more than `bytes` of entry data.
 */
export interface EntriesWanted {
  readonly to: ServerId;
  readonly from: Index;
  readonly bytes: number;
}

/**
 * A durable write with up to four optional changes, which are applied in this order: `vote`,
 * `snapshot`, `truncateFrom` and `append`.
 */
export interface Persist {
  /**
   * The write's sequence number, starting at 1. The `persisted` event refers to the write by this
   * number.
   */
  readonly write: number;
  readonly vote: Vote | undefined;
  /** Clears `Loaded.awaitsAdmission`. Such a write always has a `vote`. */
  readonly isAdmitted?: boolean;
  /** A snapshot from the leader that replaces the local log and snapshot. */
  readonly snapshot: Snapshot | undefined;
  /** Truncates the log from this index onward, inclusive. */
  readonly truncateFrom: Index | undefined;
  readonly append: readonly Entry[];
  /**
   * Messages that must not be sent until the write is durable, such as votes and acknowledgements.
   */
  readonly then: readonly Outbound[];
}

/**
 * A committed entry. It carries a ticket if this server proposed it during its current leadership.
 */
export interface Applied {
  readonly entry: Entry;
  readonly ticket: Ticket | undefined;
  /**
   * If present, the entry's data holds only the beginning of the command, and this field locates
   * the remainder in the on-disk log.
   */
  readonly rest?: RestInLog | undefined;
}

/**
 * The outcome of a request. A proposal only gets a `Settlement` if it is rejected. If it commits,
 * it appears in `Effects.apply` with its ticket instead.
 */
export type Settlement =
  /**
   * The request succeeded. If it was a read, it may be served once the state machine has applied
   * entry `index`.
   */
  | { readonly ticket: Ticket; readonly outcome: 'done'; readonly index: Index }
  | {
      readonly ticket: Ticket;
      readonly outcome: 'refused';
      readonly why: ErrorName;
      /** Specifics, such as numbers and names, to append to the error message. */
      readonly detail?: string;
    };

/**
 * A server's state in the cluster. Every transition carries the full state, not just the fields
 * that changed.
 */
export interface Transition {
  readonly state: 'follower' | 'preCandidate' | 'candidate' | 'leader';
  readonly term: Term;
  readonly leader: Sender | undefined;
  /**
   * Whether this server is the leader and has passed its term's first entry to the state machine,
   * so that reads and writes may begin.
   */
  readonly ready: boolean;
  /**
   * Whether this server is transferring its leadership, during which it rejects new writes and
   * membership changes.
   */
  readonly transferring: boolean;
  /** Set if this server's disk is full. */
  readonly lacksSpace?: true;
  /**
   * Set if this server is the leader but rejects new writes, because its own disk is full or too
   * many voters' disks are.
   */
  readonly refusesWrites?: true;
  /**
   * Set if this server is the leader and its disk is full, while a quorum of voters still has free
   * space. Leadership should then be transferred to one of those voters.
   */
  readonly shouldHandOver?: true;
  /** Set if this server is a witness, which never executes SQL, even as the leader. */
  readonly isWitness?: true;
  /**
   * Set if this server has withdrawn from the cluster because its history conflicts with the
   * leader's.
   */
  readonly contradiction?: Contradiction;
  /** Set while this server does not vote, because it may have lost state (see admission.ts). */
  readonly awaitsAdmission?: true;
  /** Set if the reason is an outdated data directory, whose log can still win an election. */
  readonly isOutdated?: true;
  /**
   * The previous leader, if it was replaced because it went silent. Callers should stop waiting for
   * its responses.
   */
  readonly silentLeader?: ServerId | undefined;
  readonly configuration: Configuration;
}
