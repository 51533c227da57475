import type { Applied, Outbound, Persist, Sender, Transition } from './events.ts';
import type { PeerMessage } from './messages.ts';
import type { ReleasedEntry } from './released-entry.ts';
import type {
  Entry,
  Index,
  Server,
  Snapshot,
  SnapshotData,
  SnapshotMeta,
  Term,
  Vote,
} from './types.ts';

/**
 * The Raft state loaded from a data directory. `entries` is contiguous, and there is no gap between
 * the snapshot and the first entry.
 */
export interface Loaded {
  readonly vote: Vote;
  readonly snapshot: SnapshotMeta | undefined;
  readonly entries: readonly Entry[];
  /**
   * The entries that precede `entries`, if the log does not fit in memory. Configuration changes
   * are always loaded in full.
   */
  readonly older?: readonly (Entry | ReleasedEntry)[] | undefined;
  /** Whether this server may have lost state, and has not been admitted since (admission.ts). */
  readonly awaitsAdmission?: boolean;
}

/** Monitors the free space on a store's disk. */
export interface DiskSpace {
  /**
   * Whether the disk is almost full. The remaining space is reserved for in-flight writes and for
   * elections.
   */
  readonly lacking: boolean;
  /** Calls `listener` whenever `lacking` changes. */
  onChange(listener: () => void): void;
  /** Makes writes fail on a full disk instead of waiting for space. Called at shutdown. */
  giveUp(): void;
}

/**
 * A local on-disk source of database pages. The pages may be stale or corrupt, so they must be
 * verified before use.
 */
export interface OwnPages {
  /** Reads the given pages. An element is undefined if its page is missing or unreadable. */
  read(database: string, numbers: readonly number[]): Promise<readonly (Uint8Array | undefined)[]>;
}

/**
 * The contents of an incoming snapshot, as a stream of bytes or as a function that returns one. The
 * function is given the places where this server already has pages on disk, best source first, so
 * that it can reuse those pages instead of downloading them.
 */
export type ArrivingContent =
  AsyncIterable<Uint8Array> | ((own: readonly OwnPages[]) => AsyncIterable<Uint8Array>);

/** A snapshot of the local state machine. */
export interface OwnSnapshot extends Snapshot {
  /**
   * The oldest entry that a follower still needs. The store retains the log from there on unless
   * the disk fills up.
   */
  readonly neededFrom?: Index | undefined;
  /** This server's position among the voters, provided that the others form a quorum without it. */
  readonly voterPosition?: number | undefined;
  /** How much more log makes the next snapshot due (see `RaftOptions.snapshotThresholdBytes`). */
  readonly thresholdBytes?: number | undefined;
}

/** Persists the log, the vote and the snapshots. */
export interface RaftStore {
  /**
   * Loads the vote, the latest snapshot's metadata and the log. Must be called before the first
   * write. If the snapshot turns out to be corrupt, call it again, since there may be an older one.
   * @param onSnapshot called before the log is read, with the snapshot that `load` will most likely
   * return, so that restoring it can start early. The callback must release the snapshot's data.
   */
  load(onSnapshot?: (snapshot: Snapshot) => void): Promise<Loaded>;
  /**
   * Makes a write durable. Writes are executed in call order, and several may share one fsync. If
   * the disk is full, the write waits for space. Rejects only on a disk failure, after which the
   * process must exit.
   */
  persist(write: Persist): Promise<void>;
  /**
   * The monitor for this store's free disk space. Undefined if the store never runs out of space.
   */
  readonly space?: DiskSpace;
  /**
   * Writes a snapshot of the state machine and removes obsolete log files. `persist` may be called
   * concurrently. Resolves to the snapshot's cost, usually the number of bytes written, so that the
   * next one can be deferred after a large one.
   */
  writeSnapshot(snapshot: OwnSnapshot): Promise<number>;
  /**
   * Reads entries from disk, starting at `from`, until it has `bytes` of data or reaches the end of
   * the log. The result may exceed `bytes`, or stop short of the end of the log. It is empty if
   * entry `from` is no longer on disk.
   */
  readEntries(from: Index, bytes: number): Promise<readonly Entry[]>;
  /** Opens the latest snapshot on disk for reading. The caller must release it. */
  openSnapshot(meta: SnapshotMeta): Promise<SnapshotData>;
  /**
   * Stores an incoming snapshot from the leader in a temporary file. Pass the result to `persist`
   * to install it, or release it to delete the file. If `content` is a function and it fails, the
   * data received so far stays on disk for the next attempt.
   */
  receiveSnapshot(meta: SnapshotMeta, content: ArrivingContent): Promise<Snapshot>;
  close(): Promise<void>;
}

/**
 * Sends messages to other servers. Messages may be lost or reordered, but must never be duplicated.
 * Responses from C dqlite servers do not say which message they answer, so the leader works that
 * out by counting them (see progress.ts), and a duplicate would corrupt the count.
 */
export interface Transport {
  /**
   * Sends a message. It may be buffered until the end of the event loop turn, so that the turn's
   * messages go out together.
   */
  send(outbound: Outbound): void;
  /** Sends all buffered messages now. */
  flush(): void;
  /** Sends a snapshot. Resolves to false if the connection broke partway through. */
  sendSnapshot(to: Server, term: Term, snapshot: Snapshot): Promise<boolean>;
}

/** Network events. See the event types of the same names in events.ts. */
export interface TransportEvents {
  received(from: Sender, message: PeerMessage): void;
  /** Called after all messages from the broken connection have been delivered. */
  disconnected(peer: Sender['id']): void;
  unreachable(peer: Sender['id']): void;
  messageArriving(peer: Sender['id']): void;
  snapshotArriving(from: Sender, term: Term): void;
  snapshotKeepalive(peer: Sender['id'], term: Term): void;
}

/**
 * Applies committed entries to the databases. Implemented in src/replica. Calls are executed in
 * order and return no outcome, because the state machine may run on another thread.
 */
export interface StateMachine {
  /**
   * Applies committed entries. An entry with a ticket was proposed by this server, which already
   * has its contents, so its `data` may be empty.
   */
  apply(entries: readonly Applied[]): void;
  /**
   * Provides backpressure while a large transaction is being spilled to disk. The returned promise
   * resolves once enough of the entries from the last `apply` call have been spilled. Returns
   * undefined if more entries can be applied immediately.
   */
  untilCapacity?(): Promise<void> | undefined;
  /**
   * Reports this server's new state in the cluster. When leadership is lost, the outcome of pending
   * proposals is unknown.
   */
  transition(transition: Transition): void;
  /**
   * Pins the state as of the last applied entry until the result is released. Must not be called
   * during `restore`.
   */
  takeSnapshot(): SnapshotData | Promise<SnapshotData>;
  /** Replaces the entire state. Entries applied after this call are queued until it resolves. */
  restore(snapshot: Snapshot): Promise<void>;
}
