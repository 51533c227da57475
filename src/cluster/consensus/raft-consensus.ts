import { DqliteError } from '../../base/errors.ts';
import type { Index, ServerId, Term } from '../../base/ids.ts';
import type { Consensus } from '../../gateway/ports/consensus.ts';
import type { CheckpointedMachine, HeldCheckpoint } from '../../pages/checkpoint-port.ts';
import type { Applied, Change, Settlement, Ticket, Transition } from '../../raft/events.ts';
import type { StateMachine } from '../../raft/ports.ts';
import type { EntryName, Snapshot, SnapshotData } from '../../raft/types.ts';
import type { Proposer } from '../../replica/proposer.ts';

/** What Raft is asked besides proposals. */
export type RaftQuestion =
  | { readonly type: 'read' }
  | { readonly type: 'committed'; readonly entry: EntryName }
  | { readonly type: 'change'; readonly change: Change }
  | { readonly type: 'transfer'; readonly to: ServerId | undefined };

/** The way of requests to Raft, which may run on another thread. Requests arrive in the order of the calls. */
export interface RaftRequests extends Proposer {
  /** Returns the ticket with which `RaftConsensus.settle` reports the outcome. */
  ask(question: RaftQuestion): Ticket;
  /** The leadership of `term` holds the lease. A lease of a later leadership says nothing to the caller. */
  leaseHeld(term: Term): boolean;
}

/** The dependencies of `RaftConsensus`. */
export interface RaftConsensusDependencies {
  readonly self: ServerId;
  readonly machine: CheckpointedMachine;
  readonly requests: RaftRequests;
  /** Called after the machine has heard of a transition. */
  readonly onTransition?: ((transition: Transition) => void) | undefined;
}

interface Waiting {
  resolve(): void;
  reject(error: DqliteError): void;
}

/**
 * Raft as the main thread sees it. Raft drives the state machine through this class (`apply` to `settle`); sessions ask
 * Raft through it, and get promises.
 */
export class RaftConsensus implements Consensus, StateMachine {
  readonly #deps: RaftConsensusDependencies;
  readonly #waiting = new Map<Ticket, Waiting>();
  /** Reads that Raft has confirmed, with the entry that must be applied here before each. */
  #unapplied: { readonly index: Index; readonly waiting: Waiting }[] = [];
  #appliedIndex = 0 as Index;
  /** The newest entry that the machine has received. It keeps entries back while a snapshot is restored. */
  #receivedIndex = 0 as Index;
  #restoring = 0;
  #latest: Transition = unknownTransition;
  /** Requests under way that end this leadership. */
  #handovers = 0;
  #stopped = false;

  constructor(deps: RaftConsensusDependencies) {
    this.#deps = deps;
  }

  get latest(): Transition {
    const latest = this.#latest;
    const transferring = latest.state === 'leader' && this.#handovers > 0;
    return transferring ? { ...latest, transferring } : latest;
  }

  leaseHeld(): boolean {
    return this.#deps.requests.leaseHeld(this.#latest.term);
  }

  confirmLeadership(): Promise<void> {
    return this.#ask({ type: 'read' });
  }

  untilApplied(entry: EntryName): Promise<void> {
    if (entry.index <= this.#appliedIndex) return Promise.resolve();
    return this.#ask({ type: 'committed', entry });
  }

  /** A leader that removes or demotes itself steps down when the change is committed. */
  change(change: Change): Promise<void> {
    const votes =
      change.kind === 'add' ||
      change.kind === 'move' ||
      (change.kind === 'assign' && change.role === 'voter');
    const endsLeadership = change.id === this.#deps.self && !votes;
    const question = { type: 'change', change } as const;
    return endsLeadership ? this.#askLast(question) : this.#ask(question);
  }

  transfer(to: ServerId | undefined): Promise<void> {
    return this.#askLast({ type: 'transfer', to });
  }

  apply(entries: readonly Applied[]): void {
    this.#deps.machine.apply(entries);
    const newest = entries.at(-1);
    if (newest !== undefined) this.#received(newest.entry.index);
  }

  untilCapacity(): Promise<void> | undefined {
    return this.#deps.machine.untilCapacity?.();
  }

  transition(transition: Transition): void {
    this.#latest = transition;
    this.#announce();
  }

  takeSnapshot(): SnapshotData {
    return this.#deps.machine.takeSnapshot();
  }

  async restore(snapshot: Snapshot, checkpoint?: HeldCheckpoint): Promise<void> {
    this.#restoring++;
    try {
      await this.#deps.machine.restore(snapshot, checkpoint);
    } finally {
      this.#restoring--;
    }
    this.#received(snapshot.meta.index);
  }

  /** The outcome of a question. The outcome of a proposal reaches the machine by `apply` or by a transition. */
  settle(settlement: Settlement): void {
    const waiting = this.#waiting.get(settlement.ticket);
    if (waiting === undefined) return;
    this.#waiting.delete(settlement.ticket);
    if (settlement.outcome === 'refused') {
      waiting.reject(DqliteError.of(settlement.why, settlement.detail));
    } else if (settlement.index <= this.#appliedIndex) waiting.resolve();
    else this.#unapplied.push({ index: settlement.index, waiting });
  }

  /** Raft has ended: everything that waits fails. */
  stop(): void {
    this.#stopped = true;
    const all = [...this.#waiting.values(), ...this.#unapplied.map(({ waiting }) => waiting)];
    this.#waiting.clear();
    this.#unapplied = [];
    for (const waiting of all) waiting.reject(DqliteError.of('leadershipLost'));
  }

  /**
   * Asks for the end of this leadership. The machine hears of it first, and proposes nothing until the outcome is known: a
   * proposal behind this question would be lost with the leadership.
   */
  async #askLast(question: RaftQuestion): Promise<void> {
    this.#handovers++;
    if (this.#latest.state === 'leader') this.#announce();
    try {
      await this.#ask(question);
    } finally {
      this.#handovers--;
      if (this.#latest.state === 'leader') this.#announce();
    }
  }

  #announce(): void {
    const { machine, onTransition } = this.#deps;
    const { latest } = this;
    machine.transition(latest);
    onTransition?.(latest);
  }

  #ask(question: RaftQuestion): Promise<void> {
    if (this.#stopped) return Promise.reject(DqliteError.of('notLeader'));
    return new Promise((resolve, reject) => {
      this.#waiting.set(this.#deps.requests.ask(question), { resolve, reject });
    });
  }

  #received(index: Index): void {
    this.#receivedIndex = Math.max(this.#receivedIndex, index) as Index;
    if (this.#restoring > 0) return;
    this.#appliedIndex = this.#receivedIndex;
    if (this.#unapplied.length === 0) return;
    const ready = this.#unapplied.filter((unapplied) => unapplied.index <= this.#appliedIndex);
    this.#unapplied = this.#unapplied.filter((unapplied) => unapplied.index > this.#appliedIndex);
    for (const { waiting } of ready) waiting.resolve();
  }
}

/** Until Raft has started. */
const unknownTransition: Transition = {
  state: 'follower',
  term: 0 as Term,
  leader: undefined,
  ready: false,
  transferring: false,
  configuration: { servers: [] },
};
