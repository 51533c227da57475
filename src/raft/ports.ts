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

/** The content of a data directory. `entries` have no gaps, also not between the snapshot and the first entry. */
export interface Loaded {
  readonly vote: Vote;
  readonly snapshot: SnapshotMeta | undefined;
  readonly entries: readonly Entry[];
  /** The entries before them, if the log is too long for the memory. Changes of the configuration are whole. */
  readonly older?: readonly (Entry | ReleasedEntry)[] | undefined;
}

/** The free space on the disk of a store. */
export interface DiskSpace {
  /** The disk is almost full. The rest is reserved for writes that have started, and for elections. */
  readonly lacking: boolean;
  /** Calls `listener` each time when `lacking` has changed. */
  onChange(listener: () => void): void;
  /** From now on writes fail that find no space, instead of waiting for it. Called when the process ends. */
  giveUp(): void;
}

/** A place on the disk of this server that has pages of databases. They may be old or damaged: use them only after a comparison. */
export interface OwnPages {
  /** The pages with these numbers, each undefined if it is not there or cannot be read. */
  read(database: string, numbers: readonly number[]): Promise<readonly (Uint8Array | undefined)[]>;
}

/** The content of a snapshot that arrives. A function gets the places where this server has pages already, the best one first. */
export type ArrivingContent =
  AsyncIterable<Uint8Array> | ((own: readonly OwnPages[]) => AsyncIterable<Uint8Array>);

/** A snapshot of the state machine of this server. */
export interface OwnSnapshot extends Snapshot {
  /** A follower still needs the log from this entry on. The store keeps it unless the disk gets full. */
  readonly neededFrom?: Index | undefined;
}

/** Stores the log, the vote and the snapshots on a disk. */
export interface RaftStore {
  /**
   * Call it before the first write. When the snapshot turns out to be damaged, call it again: there may be an older one.
   * @param onSnapshot gets the snapshot that the result will most probably have, before the log is read. Release its data.
   */
  load(onSnapshot?: (snapshot: Snapshot) => void): Promise<Loaded>;
  /**
   * Makes a write durable. Writes are carried out in the order of the calls, and several may share one sync of the
   * disk. If the disk is full, the write waits for space. Rejects only when the disk has failed; the process must end
   * then.
   */
  persist(write: Persist): Promise<void>;
  /** Undefined if the store never runs out of space. */
  readonly space?: DiskSpace;
  /**
   * Writes a snapshot of the state machine, and removes old files of the log. `persist` can be called meanwhile. Resolves to the
   * number of bytes that it had to write: after a large one, the next snapshot can wait.
   */
  writeSnapshot(snapshot: OwnSnapshot): Promise<number>;
  /**
   * Reads entries that are on the disk, from `from` on, until it has `bytes` of data or the log ends. There may be more than `bytes`, or
   * fewer than the log has. None: the disk does not have the entry `from` any more.
   */
  readEntries(from: Index, bytes: number): Promise<readonly Entry[]>;
  /** Opens the newest snapshot on the disk for reading. The caller must release it. */
  openSnapshot(meta: SnapshotMeta): Promise<SnapshotData>;
  /**
   * Stores a snapshot that arrives from the leader in a temporary file. To use this snapshot, pass it to `persist`.
   * Otherwise release it, which removes the file. If `content` is a function and fails, what has arrived stays on the disk for the
   * next attempt.
   */
  receiveSnapshot(meta: SnapshotMeta, content: ArrivingContent): Promise<Snapshot>;
  close(): Promise<void>;
}

/**
 * Sends messages to the other servers. Messages may be lost and may arrive in another order, but must never arrive
 * twice: the leader counts the answers of C servers, which have no number (progress.ts).
 */
export interface Transport {
  /** Sends a message. It may wait until the end of the turn, so that all messages of one turn are sent together. */
  send(outbound: Outbound): void;
  /** Sends all waiting messages now. */
  flush(): void;
  /** Sends a snapshot. Resolves to false if the connection broke before its end. */
  sendSnapshot(to: Server, term: Term, snapshot: Snapshot): Promise<boolean>;
}

/** The events of the network. The event types with the same names in events.ts say what they mean. */
export interface TransportEvents {
  received(from: Sender, message: PeerMessage): void;
  /** Called after all messages of the broken connection were received. */
  disconnected(peer: Sender['id']): void;
  unreachable(peer: Sender['id']): void;
  messageArriving(peer: Sender['id']): void;
  snapshotArriving(from: Sender, term: Term): void;
  snapshotKeepalive(peer: Sender['id'], term: Term): void;
}

/**
 * Applies committed entries to the databases. src/replica implements it. Calls are carried out in order. They return no
 * outcome, because the state machine may run on another thread.
 */
export interface StateMachine {
  /**
   * Applies committed entries. An entry with a ticket is a proposal of this server, which knows it already: its `data`
   * may be empty.
   */
  apply(entries: readonly Applied[]): void;
  /**
   * Resolves when the entries of the last call have left the memory, as far as they have to: a large transaction goes to the disk while it arrives.
   * Undefined: others can come at once.
   */
  untilCapacity?(): Promise<void> | undefined;
  /**
   * Tells the new state of this server in the cluster. When the leadership ends, the outcome of unfinished proposals is
   * unknown.
   */
  transition(transition: Transition): void;
  /** Pins the state after the last applied entry until it is released. Must not be called during `restore`. */
  takeSnapshot(): SnapshotData | Promise<SnapshotData>;
  /** Replaces the whole state. Entries that are applied after this call wait until it has resolved. */
  restore(snapshot: Snapshot): Promise<void>;
}
