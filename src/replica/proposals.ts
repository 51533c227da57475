import { assert } from '../base/assert.ts';
import { SharedArena } from '../base/shared-arena.ts';
import type { Allocate } from '../protocol/commands.ts';
import type { DeltaCodec } from '../protocol/page-delta.ts';
import type { Ticket } from '../raft/events.ts';
import type { UnencodedPart } from '../vfs/checkpoint/unencoded-part.ts';
import { GroupCommit, type GroupCommitDependencies, type NextEntry } from './group-commit.ts';
import type { Outgoing } from './outgoing.ts';
import type { Replica } from './replica.ts';

export interface ProposalsDependencies extends Omit<GroupCommitDependencies, 'propose'> {
  /**
   * Returns false while this server must not propose anything. The remaining parts of large
   * transactions are held back during that time.
   */
  readonly mayPropose: () => boolean;
  /**
   * Returns whether a large transaction that still has `partsLeft` log entries (parts) to send may
   * send the next one. This can only be false while disks are full. See `FullDisks`.
   */
  readonly takePart: (partsLeft: number) => boolean;
  /** Returns undefined while pages must be logged whole. */
  readonly deltaCodec: () => DeltaCodec | undefined;
  readonly propose: (command: Buffer | UnencodedPart) => Ticket;
  /**
   * Called when a small transaction, one that fits into a single log entry, has been proposed. If
   * several share the entry, it is called once for each. `by` names the transaction's session.
   */
  readonly onProposed: (ticket: Ticket, by: string | undefined) => void;
}

/**
 * The maximum number of parts (log entries of large transactions) in flight through Raft.
 * - `besideOthers` applies while other databases are receiving small writes, which have to queue
 *   behind the parts. It is 2 rather than 1 so that the disks never wait for the network.
 * - `quickly` applies otherwise. It also applies whenever later writes to the same database are
 *   waiting, since they cannot proceed until the last part is committed.
 */
const partsAhead = { quickly: 4, besideOthers: 2 } as const;

/**
 * If this many log entries of large transactions are sent without a small transaction in between,
 * assume that there are no other writers to slow down, and allow more entries in flight (see
 * `partsAhead`).
 */
export const aloneAfterParts = 64;

/**
 * No snapshot can be taken between the log entries (parts) of a large transaction (see
 * `src/raft/snapshots.ts`), so the log needs points at which no large transaction is in progress.
 * Once this many parts have been sent since the last such point, a new large transaction waits
 * until those in progress have finished.
 */
export const partsUntilQuiet = 256;

/**
 * Orders the transactions of this server's clients for the log, and passes them to the group
 * commit. A large transaction is sent in parts, a few at a time, interleaved with the small
 * transactions of other databases. Transactions on the same database stay in order.
 */
export class Proposals {
  readonly #deps: ProposalsDependencies;
  readonly #group: GroupCommit;
  /** Shared memory for commands, which the Raft thread reads without copying. */
  readonly #commands = new SharedArena();
  /** The proposals that Raft has not committed yet, oldest first. A note has no `of`. */
  #proposed: { readonly ticket: Ticket; readonly of: Outgoing | undefined }[] = [];
  /**
   * The transactions that have not been completely proposed yet, queued per database. The databases
   * are served round-robin.
   */
  #waiting = new Map<Replica, Outgoing[]>();
  /**
   * The large transactions that are partway through the log, oldest first. At least one of their
   * entries (parts) has been proposed, but the last one is not committed yet.
   */
  #unfinished: Outgoing[] = [];
  #partsInFlight = 0;
  /**
   * The number of parts (log entries of large transactions) sent since the last moment at which no
   * large transaction was in progress. See `partsUntilQuiet`.
   */
  #sentSinceQuiet = 0;
  /** True if `proposeReady` is scheduled to run in the next event loop turn. */
  #isResumeScheduled = false;
  /** The number of parts of large transactions sent since the last small transaction. */
  #sentSinceSmall = aloneAfterParts;

  readonly #allocate: Allocate = (size) => this.#commands.allocate(size);
  readonly #onReady = (): void => this.proposeReady();

  constructor(deps: ProposalsDependencies) {
    this.#deps = deps;
    this.#group = new GroupCommit({ ...deps, propose: (entry) => this.#propose(entry) });
  }

  /** True if any transaction is not committed yet. */
  get pending(): boolean {
    return this.#proposed.length + this.#waiting.size > 0 || !this.#group.isEmpty;
  }

  /** True if a proposal is being replicated, or is about to be. */
  get inFlight(): boolean {
    return this.#proposed.length + this.#waiting.size > 0 || this.#group.isDue;
  }

  add(outgoing: Outgoing): void {
    const before = this.#waiting.get(outgoing.replica);
    if (before === undefined && outgoing.parts === 1) {
      this.#enter(outgoing);
      return;
    }
    if (before !== undefined) before.push(outgoing);
    else this.#waiting.set(outgoing.replica, [outgoing]);
    this.proposeReady();
  }

  /**
   * Proposes everything that is ready. Call this after commits, and whenever `mayPropose` may have
   * changed. Only one part of a large transaction is proposed per event loop turn, so that the
   * disks can write it while the next part is being encoded.
   */
  proposeReady(): void {
    // If proposing is no longer allowed, as during a leadership transfer, flush the pending batch
    // at once. Transactions that finished before the transfer began must reach the log before it
    // completes.
    if (this.#deps.mayPropose()) this.#group.sendIfAllowed();
    else this.#group.sendNow();
    if (this.#isResumeScheduled) return;
    while (this.#waiting.size > 0 && this.#deps.mayPropose()) {
      const next = this.#next();
      if (next === undefined) return;
      const [replica, queue] = next;
      // Move this database to the back of the queue, so that the databases take turns.
      this.#waiting.delete(replica);
      const [outgoing] = queue;
      if (outgoing === undefined) continue;
      this.#enter(outgoing);
      if (outgoing.parts === 1 || outgoing.sent === outgoing.parts) queue.shift();
      if (queue.length > 0) this.#waiting.set(replica, queue);
      if (outgoing.parts > 1) {
        this.#resumeLater();
        return;
      }
    }
  }

  #resumeLater(): void {
    this.#isResumeScheduled = true;
    this.#deps.clock.nextTurn(() => {
      this.#isResumeScheduled = false;
      this.proposeReady();
    });
  }

  /**
   * Records that Raft has committed the oldest proposal, and returns its transactions if they are
   * now complete.
   */
  committed(ticket: Ticket): Outgoing | undefined {
    const proposal = this.#proposed.shift();
    assert(proposal?.ticket === ticket, 'proposals commit in the order they were made');
    this.#group.committed(ticket);
    const { of } = proposal;
    if (of === undefined) return undefined;
    of.committed++;
    if (of.parts === 1) return of;
    this.#partsInFlight--;
    if (of.committed < of.parts) return undefined;
    this.#unfinished = this.#unfinished.filter((one) => one !== of);
    if (this.#unfinished.length === 0) this.#sentSinceQuiet = 0;
    return of;
  }

  /**
   * Discards all proposals after leadership is lost. For each database with a partly committed
   * large transaction, returns the number of committed parts. These must be kept, because the next
   * leader's log may contain the remaining parts.
   */
  clear(): ReadonlyMap<Replica, number> {
    const begun = this.#unfinished.filter(({ committed }) => committed > 0);
    this.#group.clear();
    this.#proposed = [];
    this.#waiting = new Map();
    this.#unfinished = [];
    this.#partsInFlight = 0;
    this.#sentSinceQuiet = 0;
    return new Map(begun.map(({ committed, replica }) => [replica, committed]));
  }

  #next(): [Replica, Outgoing[]] | undefined {
    for (const waiting of this.#waiting) {
      const [outgoing] = waiting[1];
      if (outgoing === undefined || outgoing.parts === 1) return waiting;
      const isAwaited = waiting[1].length > 1;
      const isReady = this.#maySendNextPart(outgoing, isAwaited) && outgoing.prepare(this.#onReady);
      if (isReady && this.#deps.takePart(outgoing.parts - outgoing.sent)) return waiting;
    }
    return undefined;
  }

  /**
   * Returns whether a large transaction may send its next log entry (part) now.
   * @param isAwaited true if later writes to the same database are queued behind this transaction
   */
  #maySendNextPart({ sent }: Outgoing, isAwaited: boolean): boolean {
    const isQuick = isAwaited || this.#sentSinceSmall >= aloneAfterParts;
    if (this.#partsInFlight >= partsAhead[isQuick ? 'quickly' : 'besideOthers']) return false;
    const [oldest] = this.#unfinished;
    return sent > 0 || oldest === undefined || this.#sentSinceQuiet - oldest.sent < partsUntilQuiet;
  }

  /** Assigns a small transaction, or the next part of a large one, its position in log order. */
  #enter(outgoing: Outgoing): void {
    if (outgoing.parts === 1) {
      this.#sentSinceSmall = 0;
      this.#group.add(outgoing);
      return;
    }
    if (outgoing.sent === 0) this.#unfinished.push(outgoing);
    this.#partsInFlight++;
    this.#sentSinceQuiet++;
    this.#sentSinceSmall++;
    this.#group.addPart(outgoing, outgoing.nextPart());
    // Start reading the next part from disk while this one is in flight.
    outgoing.prepare(this.#onReady);
  }

  #propose({ of, part }: NextEntry): Ticket {
    const note = part?.last === false ? undefined : of.note(this.#allocate);
    if (note !== undefined)
      this.#proposed.push({ ticket: this.#deps.propose(note), of: undefined });
    const ticket = this.#deps.propose(part ?? of.command(this.#allocate, this.#deps.deltaCodec()));
    this.#proposed.push({ ticket, of });
    if (part === undefined) for (const by of of.sessions) this.#deps.onProposed(ticket, by);
    return ticket;
  }
}
