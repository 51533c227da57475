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

  /** The number that the write of this event will have, if there is one. */
  get nextWrite(): number {
    return this.#lastWrite + 1;
  }

  vote(vote: Vote): void {
    this.#vote = vote;
  }

  truncate(from: Index): void {
    this.#truncateFrom = from;
  }

  append(entry: Entry): void {
    this.#append.push(entry);
  }

  /** Installs a snapshot of the leader, on the disk and in the state machine. */
  install(snapshot: Snapshot): void {
    this.#snapshot = snapshot;
  }

  discard(snapshot: Snapshot): void {
    this.#discard = snapshot;
  }

  /** Sends a message at once. It must stay true even if this server crashes now. */
  send(to: Outbound['to'], message: PeerMessage): void {
    this.#send.push({ to, message });
  }

  /** Sends a message when the term, the vote and the entries of this event are on the disk. */
  sendDurably(to: Outbound['to'], message: PeerMessage): void {
    this.#then.push({ to, message });
  }

  /** @param rest see `Applied` */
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

  /** Sends a snapshot to a follower. Returns false if this event already sends one to another follower. */
  shipSnapshot(to: Server, term: Term, meta: SnapshotMeta): boolean {
    if (this.#shipSnapshot !== undefined) return false;
    this.#shipSnapshot = { to, term, meta };
    return true;
  }

  /** Asks for entries that are only on the disk. */
  readEntries(wanted: EntriesWanted): void {
    this.#readEntries.push(wanted);
  }

  ignore(from: Sender, why: string): void {
    this.#ignored = { from, why };
  }

  /** Whether this event changes anything on the disk. */
  get writes(): boolean {
    return (
      this.#vote !== undefined ||
      this.#snapshot !== undefined ||
      this.#truncateFrom !== undefined ||
      this.#append.length > 0
    );
  }

  /**
   * Returns the effects of the event, and starts with an empty outbox for the next one. `durableWrite` is the newest
   * write that is on the disk. If a vote or a term is still being written, answers must wait for it: they get a write
   * without changes, which comes after it.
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

  /** Makes new arrays, because the effects now own the old ones. */
  #clear(): void {
    this.#vote = undefined;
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
