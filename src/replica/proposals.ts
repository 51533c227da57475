import { assert } from '../base/assert.ts';
import { SharedArena } from '../base/shared-arena.ts';
import type { UnencodedPart } from '../pages/unencoded-part.ts';
import type { Allocate } from '../protocol/commands.ts';
import type { Ticket } from '../raft/events.ts';
import { GroupCommit, type GroupCommitDependencies, type NextEntry } from './group-commit.ts';
import type { Outgoing } from './outgoing.ts';
import type { Replica } from './replica.ts';

/** Where proposals go. */
export interface ProposalsDependencies extends Omit<GroupCommitDependencies, 'propose'> {
  /** False while this server must not propose anything: parts wait. */
  readonly mayPropose: () => boolean;
  /** Whether a large transaction may send a part, when this many are left. See `FullDisks`. */
  readonly takePart: (partsLeft: number) => boolean;
  readonly propose: (command: Buffer | UnencodedPart) => Ticket;
  /** Called for each transaction that is one proposal, or a part of one. `by`: its session. */
  readonly onProposed: (ticket: Ticket, by: string | undefined) => void;
}

/**
 * How many parts may be on their way through Raft. The writes of other databases queue behind them, so there are fewer when others
 * write. With one part the disks would wait for the network. When others write to the same database, they wait for the last part, so
 * all of them have to leave quickly.
 */
const partsAhead = { quickly: 4, besideOthers: 2 } as const;

/** Nobody else writes when so many parts have been sent since the last small transaction. */
const aloneAfterParts = 64;

/**
 * No snapshot can be taken between the parts of a transaction (`src/raft/snapshots.ts`), so there must be moments without an
 * unfinished one. When other large transactions have sent this many parts since the last such moment, the next one waits for it.
 */
const partsUntilQuiet = 256;

/**
 * Puts the transactions of this server's clients in the order of the log, and hands them to the group commit. A large one goes in parts, a few
 * at a time: the small ones of other databases get their place between them. The transactions of one database keep their order.
 */
export class Proposals {
  readonly #deps: ProposalsDependencies;
  readonly #group: GroupCommit;
  /** Memory for commands. The Raft thread reads a command there without a copy. */
  readonly #commands = new SharedArena();
  /** The proposals that Raft has not committed yet, the oldest first. */
  #proposed: { readonly ticket: Ticket; readonly of: Outgoing }[] = [];
  /** Transactions that wait, or of which parts wait. The databases take turns. */
  #waiting = new Map<Replica, Outgoing[]>();
  /** Transactions of which some parts are proposed, and whose last one is not committed. The oldest comes first. */
  #unfinished: Outgoing[] = [];
  #partsUnderWay = 0;
  /** Parts that were sent since no transaction was unfinished. */
  #sentSinceQuiet = 0;
  /** `goOn` is called in the next turn. */
  #goesOn = false;
  /** Parts that were sent since the last transaction that is one proposal. */
  #sentSinceSmall = aloneAfterParts;

  readonly #allocate: Allocate = (size) => this.#commands.allocate(size);
  readonly #onReady = (): void => this.goOn();

  constructor(deps: ProposalsDependencies) {
    this.#deps = deps;
    this.#group = new GroupCommit({ ...deps, propose: (entry) => this.#propose(entry) });
  }

  /** Raft has not committed everything yet. */
  get pending(): boolean {
    return this.#proposed.length + this.#waiting.size > 0 || !this.#group.isEmpty;
  }

  /** Raft works on a proposal, or will in a moment. */
  get underWay(): boolean {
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
    this.goOn();
  }

  /**
   * Proposes what may be proposed now. Call it after commits, and when `mayPropose` may have changed. Each part has a turn of its own: so the
   * disks have the first one while the next one is encoded.
   */
  goOn(): void {
    // A handover must find all transactions that have ended before it.
    if (this.#deps.mayPropose()) this.#group.goOn();
    else this.#group.sendNow();
    if (this.#goesOn) return;
    while (this.#waiting.size > 0 && this.#deps.mayPropose()) {
      const next = this.#next();
      if (next === undefined) return;
      const [replica, queue] = next;
      // The next turn is that of another database.
      this.#waiting.delete(replica);
      const [outgoing] = queue;
      if (outgoing === undefined) continue;
      this.#enter(outgoing);
      if (outgoing.parts === 1 || outgoing.sent === outgoing.parts) queue.shift();
      if (queue.length > 0) this.#waiting.set(replica, queue);
      if (outgoing.parts > 1) {
        this.#goOnLater();
        return;
      }
    }
  }

  #goOnLater(): void {
    this.#goesOn = true;
    this.#deps.clock.nextTurn(() => {
      this.#goesOn = false;
      this.goOn();
    });
  }

  /** Raft has committed the oldest proposal. Returns its transactions when they are complete. */
  committed(ticket: Ticket): Outgoing | undefined {
    const proposal = this.#proposed.shift();
    assert(proposal?.ticket === ticket, 'proposals commit in the order they were made');
    this.#group.committed(ticket);
    const { of } = proposal;
    of.committed++;
    if (of.parts === 1) return of;
    this.#partsUnderWay--;
    if (of.committed < of.parts) return undefined;
    this.#unfinished = this.#unfinished.filter((one) => one !== of);
    if (this.#unfinished.length === 0) this.#sentSinceQuiet = 0;
    return of;
  }

  /**
   * Leadership is lost: forgets everything. Returns the transactions of which parts are committed, with the number of these parts. The
   * next leader may have the rest.
   */
  clear(): ReadonlyMap<Replica, number> {
    const begun = this.#unfinished.filter(({ committed }) => committed > 0);
    this.#group.clear();
    this.#proposed = [];
    this.#waiting = new Map();
    this.#unfinished = [];
    this.#partsUnderWay = 0;
    this.#sentSinceQuiet = 0;
    return new Map(begun.map(({ committed, replica }) => [replica, committed]));
  }

  #next(): [Replica, Outgoing[]] | undefined {
    for (const waiting of this.#waiting) {
      const [outgoing] = waiting[1];
      if (outgoing === undefined || outgoing.parts === 1) return waiting;
      const isAwaited = waiting[1].length > 1;
      const isReady = this.#mayGoOn(outgoing, isAwaited) && outgoing.prepare(this.#onReady);
      if (isReady && this.#deps.takePart(outgoing.parts - outgoing.sent)) return waiting;
    }
    return undefined;
  }

  /** @param isAwaited others have written to the same database */
  #mayGoOn({ sent }: Outgoing, isAwaited: boolean): boolean {
    const isQuick = isAwaited || this.#sentSinceSmall >= aloneAfterParts;
    if (this.#partsUnderWay >= partsAhead[isQuick ? 'quickly' : 'besideOthers']) return false;
    const [oldest] = this.#unfinished;
    return sent > 0 || oldest === undefined || this.#sentSinceQuiet - oldest.sent < partsUntilQuiet;
  }

  /** Gives a small transaction, or the next part of a large one, its place in the order of the log. */
  #enter(outgoing: Outgoing): void {
    if (outgoing.parts === 1) {
      this.#sentSinceSmall = 0;
      this.#group.add(outgoing);
      return;
    }
    if (outgoing.sent === 0) this.#unfinished.push(outgoing);
    this.#partsUnderWay++;
    this.#sentSinceQuiet++;
    this.#sentSinceSmall++;
    this.#group.addPart(outgoing, outgoing.nextPart());
    // The disk can read the next part while this one is on its way.
    outgoing.prepare(this.#onReady);
  }

  #propose({ of, part }: NextEntry): Ticket {
    const ticket = this.#deps.propose(part ?? of.command(this.#allocate));
    this.#proposed.push({ ticket, of });
    if (part === undefined) for (const by of of.sessions) this.#deps.onProposed(ticket, by);
    return ticket;
  }
}
