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
 * The number of a proposal, read, change or transfer. Its outcome is reported with this number. A process never uses
 * one twice.
 */
export type Ticket = number;

/**
 * A membership change. Each change affects one server (Raft dissertation, section 4.1). With `force` the change is made
 * even if too few voters are left to commit writes. `knowsExtensions`: the new server can read all entries (see `StateFormat`). For
 * another one the leader first takes a snapshot that covers the extensions.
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
   * The member has lost its data, and cannot come back. Another server with the same address, and without data, takes its place as a
   * spare. One entry of the log does both, so the cluster never has a member less.
   */
  | {
      readonly kind: 'replace';
      readonly id: ServerId;
      readonly by: ServerId;
      readonly knowsExtensions?: boolean;
    }
  /** The member has a new address. A member that had it before gets the old address of this one, until it tells its own. */
  | { readonly kind: 'move'; readonly id: ServerId; readonly address: string };

/** Events that carry a request of this server's clients or operators. */
export type RequestEvent = Extract<
  Event,
  { readonly type: 'propose' | 'read' | 'committed' | 'change' | 'transfer' }
>;

/** Everything that can happen to a Raft server. Only events change its state. */
export type Event =
  /** The time that `Raft.nextDeadline` gave has come. */
  | { readonly type: 'tick' }
  | { readonly type: 'receive'; readonly from: Sender; readonly message: PeerMessage }
  | {
      readonly type: 'propose';
      /** The commands are refused if this server is not the leader of this term. */
      readonly term: Term;
      readonly proposals: readonly { readonly ticket: Ticket; readonly command: Buffer }[];
    }
  /**
   * A linearizable read (ReadIndex). It is done when a majority has confirmed that this server was the leader at this
   * event.
   */
  | { readonly type: 'read'; readonly ticket: Ticket }
  /**
   * The leader has told another part of this server that this entry is committed. So a follower need not wait for the next
   * message of the leader to Raft.
   */
  | { readonly type: 'committed'; readonly ticket: Ticket; readonly entry: EntryName }
  | { readonly type: 'change'; readonly ticket: Ticket; readonly change: Change }
  /** Transfer leadership. If `to` is undefined, the leader chooses the voter with the longest log. */
  | { readonly type: 'transfer'; readonly ticket: Ticket; readonly to: ServerId | undefined }
  /** The `Persist` with this number is on the disk. */
  | { readonly type: 'persisted'; readonly write: number }
  /** The disk of this server is full, or has space again. */
  | { readonly type: 'space'; readonly lacking: boolean }
  /** Some files of the log or a snapshot are damaged. A new snapshot has to take their place. */
  | { readonly type: 'filesDamaged' }
  /** A new snapshot would free much of the disk: it is due as soon as possible. */
  | { readonly type: 'snapshotWanted' }
  /** This server has little to do. The log needs memory only for followers that are a little behind. */
  | { readonly type: 'idle' }
  /** The snapshot of `Effects.takeSnapshot` is on the disk. `meta` is undefined if it could not be written. */
  | {
      readonly type: 'snapshotTaken';
      readonly meta: SnapshotMeta | undefined;
      /** The size of its databases, uncompressed. */
      readonly sizeBytes?: number;
    }
  /** The snapshot of `Effects.shipSnapshot` was sent. `whole` is false if the connection broke before its end. */
  | { readonly type: 'snapshotShipped'; readonly to: ServerId; readonly whole: boolean }
  /**
   * A chunk of a snapshot has arrived. So the leader is alive, although its heartbeats have to wait until the whole
   * snapshot is sent.
   */
  | { readonly type: 'snapshotArriving'; readonly from: Sender; readonly term: Term }
  /** Some bytes of a message have arrived from `peer`, but not all of them. */
  | { readonly type: 'messageArriving'; readonly peer: ServerId }
  /**
   * A follower reports that it is still receiving or storing the snapshot that this server sent in
   * `term`. It cannot answer heartbeats meanwhile, because they are queued behind the snapshot.
   */
  | { readonly type: 'snapshotKeepalive'; readonly peer: ServerId; readonly term: Term }
  /**
   * The entries of `Effects.readEntries` are in memory again. There are none when the disk does not have them any more, or cannot read
   * them.
   */
  | {
      readonly type: 'entriesRead';
      readonly to: ServerId;
      readonly from: Index;
      readonly entries: readonly Entry[];
    }
  /** The connection on which this peer sends has broken. Its process may have ended. */
  | { readonly type: 'disconnected'; readonly peer: ServerId }
  /** The connection to this peer has broken. Messages that it has not answered may be lost. */
  | { readonly type: 'unreachable'; readonly peer: ServerId };

/** The id and the address that a peer gave when it connected. */
export interface Sender {
  readonly id: ServerId;
  readonly address: string;
  /** See `RaftOptions.isWitness`. C servers and older versions are never witnesses. */
  readonly isWitness?: boolean | undefined;
}

/** A leader has a history that this server cannot follow: see contradiction.ts. */
export interface Contradiction {
  /** The address and the term of that leader. */
  readonly leader: string;
  readonly term: Term;
  readonly why: string;
}

/** What the driver has to do after one event. It carries out the parts in this order, and makes no decisions itself. */
export interface Effects {
  /** A durable write. Writes are carried out in order. */
  readonly persist: Persist | undefined;
  /** Messages that depend on no write. They can be sent at once, in any order, and may be lost. */
  readonly send: readonly Outbound[];
  /** Replace the state of the state machine by this snapshot of the leader. */
  readonly restore: Snapshot | undefined;
  /** Release this snapshot. It is not needed. */
  readonly discard: Snapshot | undefined;
  /** Committed entries for the state machine. It gets each entry exactly once, in the order of the log. */
  readonly apply: readonly Applied[];
  /** The outcomes of reads, changes, transfers and refused proposals. Report them after `apply`. */
  readonly settle: readonly Settlement[];
  /** Take a snapshot of the state machine after the last entry of `apply`. More entries may come with the next event. */
  readonly takeSnapshot: SnapshotMeta | undefined;
  /** Read the newest snapshot from the disk and send it to this follower, which is too far behind. */
  readonly shipSnapshot:
    | { readonly to: Server; readonly term: Term; readonly meta: SnapshotMeta }
    | undefined;
  /** Read these entries of the log from the disk, for those who need them. */
  readonly readEntries: readonly EntriesWanted[];
  /** The new state of this server in the cluster, if it has changed. A leader that gives way hears it before `apply`. */
  readonly transition: Transition | undefined;
  /** A message that a correct server never sends. Raft has ignored it. */
  readonly ignored: Ignored | undefined;
}

/** An ignored message of a peer, and the reason. */
export interface Ignored {
  readonly from: Sender;
  readonly why: string;
}

/** A message, and the server to send it to. */
export interface Outbound {
  readonly to: { readonly id: ServerId; readonly address: string };
  readonly message: PeerMessage;
}

/** Entries from `from` on, for the follower `to`, or for the state machine of this server. A little more than `bytes` of data is enough. */
export interface EntriesWanted {
  readonly to: ServerId;
  readonly from: Index;
  readonly bytes: number;
}

/** One durable write. It has up to four changes, which are made in this order. */
export interface Persist {
  /** The first write has the number 1, the next one 2, and so on. The `persisted` event names the write by this number. */
  readonly write: number;
  readonly vote: Vote | undefined;
  /** Use this snapshot of the leader instead of the own log and the own snapshot. */
  readonly snapshot: Snapshot | undefined;
  /** Remove this entry and all entries after it. */
  readonly truncateFrom: Index | undefined;
  readonly append: readonly Entry[];
  /** Send these messages when the write is on the disk, and not earlier. They are true only then. */
  readonly then: readonly Outbound[];
}

/** A committed entry. It has a ticket if it was proposed on this server during the current leadership. */
export interface Applied {
  readonly entry: Entry;
  readonly ticket: Ticket | undefined;
  /** The data of the entry is only the head of its command. Absent: the data is whole. */
  readonly rest?: RestInLog | undefined;
}

/** The outcome of a ticket. Committed proposals get none: they are in `Effects.apply` with their ticket. */
export type Settlement =
  /** For a read: answer it when the state machine has applied the entry `index`. */
  | { readonly ticket: Ticket; readonly outcome: 'done'; readonly index: Index }
  | {
      readonly ticket: Ticket;
      readonly outcome: 'refused';
      readonly why: ErrorName;
      /** Numbers and names that are added to the text of the error. */
      readonly detail?: string;
    };

/** The state of a server in the cluster. Each transition has all fields, not only those that have changed. */
export interface Transition {
  readonly state: 'follower' | 'preCandidate' | 'candidate' | 'leader';
  readonly term: Term;
  readonly leader: Sender | undefined;
  /** This server is the leader, and the state machine has got the first entry of the term. Reads and writes may start. */
  readonly ready: boolean;
  /** This server is the leader and transfers its leadership. It refuses new writes and changes. */
  readonly transferring: boolean;
  /** The disk of this server is full. */
  readonly lacksSpace?: true;
  /** This server is the leader and refuses new writes, because its own disk or the disks of too many voters are full. */
  readonly refusesWrites?: true;
  /**
   * This server is the leader and its disk is full, but a majority of the voters has space. One of them should become
   * the leader.
   */
  readonly shouldHandOver?: true;
  /** This server executes no SQL, whether it leads or follows. */
  readonly isWitness?: true;
  /** This server takes no more part in the cluster. */
  readonly contradiction?: Contradiction;
  /** The earlier leader that was replaced because it fell silent. Nobody should wait for its answers. */
  readonly silentLeader?: ServerId | undefined;
  readonly configuration: Configuration;
}
