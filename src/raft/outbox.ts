import type { ErrorName } from '../base/errors.ts';
import type {
  Applied,
  Effects,
  EntriesWanted,
  Ignored,
  Outbound,
  Sender,
  Settlement,
  Ticket,
  Transition,
} from './events.ts';
import type { PeerMessage } from './messages.ts';
import type { RestInLog } from './released-entry.ts';
import type { Entry, Index, Server, Snapshot, SnapshotMeta, Term, Vote } from './types.ts';

/** Collects the effects of one event. */
export class Outbox {
  #lastWrite = 0;
  #lastVoteWrite = 0;
  #vote: Vote | undefined;
  #isAdmitted = false;
  #snapshot: Snapshot | undefined;
  #truncateFrom: Index | undefined;
  #append: Entry[] = [];
  #then: Outbound[] = [];
  #send: Outbound[] = [];
  #apply: Applied[] = [];
  #settle: Settlement[] = [];
  #discard: Snapshot | undefined;
  #takeSnapshot: SnapshotMeta | undefined;
  #shipSnapshot: Effects['shipSnapshot'];
  #readEntries: EntriesWanted[] = [];
  #ignored: Ignored | undefined;

  /** The sequence number that this event's write will have, if there is one. */
  get nextWrite(): number {
    return this.#lastWrite + 1;
  }

  vote(vote: Vote): void {
    this.#vote = vote;
  }

  /** Persists this server's admission. Writing the vote with it makes later responses wait. */
  admit(vote: Vote): void {
    this.#vote = vote;
    this.#isAdmitted = true;
  }

  truncate(from: Index): void {
    this.#truncateFrom = from;
  }

  append(entry: Entry): void {
    this.#append.push(entry);
  }

  /** Installs a snapshot from the leader, both on disk and in the state machine. */
  install(snapshot: Snapshot): void {
    this.#snapshot = snapshot;
  }

  discard(snapshot: Snapshot): void {
    this.#discard = snapshot;
  }

  /**
   * Sends a message without waiting for any disk write. Use it only for messages that would remain
   * valid if this server crashed and lost its pending writes.
   */
  send(to: Outbound['to'], message: PeerMessage): void {
    this.#send.push({ to, message });
  }

  /** Sends a message once this event's term, vote and entries are durable. */
  sendDurably(to: Outbound['to'], message: PeerMessage): void {
    this.#then.push({ to, message });
  }

  /**
   * Queues a committed entry for the state machine.
   * @param rest where the remainder of the command is in the on-disk log, if `entry` holds only its
   * beginning
   */
  apply(entry: Entry, ticket: Ticket | undefined, rest?: RestInLog): void {
    this.#apply.push(rest === undefined ? { entry, ticket } : { entry, ticket, rest });
  }

  done(ticket: Ticket, index: Index): void {
    this.#settle.push({ ticket, outcome: 'done', index });
  }

  refuse(ticket: Ticket, why: ErrorName, detail?: string): void {
    const settlement = { ticket, outcome: 'refused', why } as const;
    this.#settle.push(detail === undefined ? settlement : { ...settlement, detail });
  }

  takeSnapshot(meta: SnapshotMeta): void {
    this.#takeSnapshot = meta;
  }

  /**
   * Sends a snapshot to a follower. Returns false if this event is already sending one to another
   * follower.
   */
  shipSnapshot(to: Server, term: Term, meta: SnapshotMeta): boolean {
    if (this.#shipSnapshot !== undefined) return false;
    this.#shipSnapshot = { to, term, meta };
    return true;
  }

  /** Requests entries that are only on disk. */
  readEntries(wanted: EntriesWanted): void {
    this.#readEntries.push(wanted);
  }

  ignore(from: Sender, why: string): void {
    this.#ignored = { from, why };
  }

  /** Whether this event changes anything on disk. */
  get writes(): boolean {
    return (
      this.#vote !== undefined ||
      this.#snapshot !== undefined ||
      this.#truncateFrom !== undefined ||
      this.#append.length > 0
    );
  }

  /**
   * Returns the event's effects and empties the outbox for the next one. `durableWrite` is the
   * latest write known to be durable. If a vote or term is still being written, responses must wait
   * for it, so they are attached to an empty write that is ordered after it.
   */
  take(transition: Transition | undefined, durableWrite: number): Effects {
    const waitsForVote = this.#then.length > 0 && this.#lastVoteWrite > durableWrite;
    const persists = this.writes || waitsForVote;
    if (persists) this.#lastWrite++;
    if (this.#vote !== undefined) this.#lastVoteWrite = this.#lastWrite;
    const persist = !persists
      ? undefined
      : {
          write: this.#lastWrite,
          vote: this.#vote,
          isAdmitted: this.#isAdmitted,
          snapshot: this.#snapshot,
          truncateFrom: this.#truncateFrom,
          append: this.#append,
          // biome-ignore lint/suspicious/noThenProperty: this object is never awaited
          then: this.#then,
        };
    const effects = {
      persist,
      send: persists ? this.#send : [...this.#send, ...this.#then],
      restore: this.#snapshot,
      discard: this.#discard,
      apply: this.#apply,
      settle: this.#settle,
      takeSnapshot: this.#takeSnapshot,
      shipSnapshot: this.#shipSnapshot,
      readEntries: this.#readEntries,
      transition,
      ignored: this.#ignored,
    };
    this.#clear();
    return effects;
  }

  /** Allocates new arrays, because the returned effects now own the old ones. */
  #clear(): void {
    this.#vote = undefined;
    this.#isAdmitted = false;
    this.#snapshot = undefined;
    this.#truncateFrom = undefined;
    this.#append = [];
    this.#then = [];
    this.#send = [];
    this.#apply = [];
    this.#settle = [];
    this.#discard = undefined;
    this.#takeSnapshot = undefined;
    this.#shipSnapshot = undefined;
    if (this.#readEntries.length > 0) this.#readEntries = [];
    this.#ignored = undefined;
  }
}
