import { DqliteError } from '../../base/errors.ts';
import type { Index, ServerId, Term } from '../../base/ids.ts';
import type { Consensus } from '../../gateway/ports/consensus.ts';
import type { Applied, Change, Settlement, Ticket, Transition } from '../../raft/events.ts';
import type { StateMachine } from '../../raft/ports.ts';
import type { EntryName, Snapshot, SnapshotData } from '../../raft/types.ts';
import type { Proposer } from '../../replica/proposer.ts';
import type { CheckpointedMachine, HeldCheckpoint } from '../../vfs/checkpoint/checkpoint-port.ts';

/** A request to Raft other than a proposal. */
export type RaftRequest =
  | { readonly type: 'read' }
  | { readonly type: 'committed'; readonly entry: EntryName }
  | { readonly type: 'change'; readonly change: Change }
  | { readonly type: 'transfer'; readonly to: ServerId | undefined };

/**
 * Submits requests to Raft, which may run on another thread. Requests are delivered in call order.
 */
export interface RaftRequests extends Proposer {
  /**
   * Submits a request and returns a ticket that identifies it. The outcome is later reported to
   * `RaftConsensus.settle` with the same ticket.
   */
  ask(request: RaftRequest): Ticket;
  /**
   * Returns whether this server holds the leader lease for `term`. A lease for a later term does
   * not count, because another leader may have committed entries in between that the caller has not
   * seen.
   */
  holdsLeaderLease(term: Term): boolean;
}

export interface RaftConsensusDependencies {
  readonly self: ServerId;
  readonly machine: CheckpointedMachine;
  readonly requests: RaftRequests;
  /** Called after the state machine has been notified of a transition. */
  readonly onTransition?: ((transition: Transition) => void) | undefined;
}

interface Waiting {
  resolve(): void;
  reject(error: DqliteError): void;
}

/**
 * The main thread's view of Raft. Raft drives the state machine through this class (the methods
 * from `apply` to `settle`), and sessions use it as a promise-based interface to Raft.
 */
export class RaftConsensus implements Consensus, StateMachine {
  readonly #deps: RaftConsensusDependencies;
  readonly #waiting = new Map<Ticket, Waiting>();
  /**
   * Reads that Raft has confirmed, each with the index that must be applied locally before it can
   * proceed.
   */
  #unapplied: { readonly index: Index; readonly waiting: Waiting }[] = [];
  #appliedIndex = 0 as Index;
  /**
   * The index of the latest entry passed to the state machine. The entry may not have been applied
   * yet, because the state machine queues entries while it restores a snapshot.
   */
  #receivedIndex = 0 as Index;
  #restoring = 0;
  #latest: Transition = unknownTransition;
  /** The number of pending requests that will end this server's leadership. */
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

  holdsLeaderLease(): boolean {
    return this.#deps.requests.holdsLeaderLease(this.#latest.term);
  }

  confirmLeadership(): Promise<void> {
    return this.#ask({ type: 'read' });
  }

  untilApplied(entry: EntryName): Promise<void> {
    if (entry.index <= this.#appliedIndex) return Promise.resolve();
    return this.#ask({ type: 'committed', entry });
  }

  /**
   * Changes the membership. A leader that removes or demotes itself steps down once the change is
   * committed.
   */
  change(change: Change): Promise<void> {
    const votes =
      change.kind === 'add' ||
      change.kind === 'move' ||
      (change.kind === 'assign' && change.role === 'voter');
    const endsLeadership = change.id === this.#deps.self && !votes;
    const request = { type: 'change', change } as const;
    return endsLeadership ? this.#askToStepDown(request) : this.#ask(request);
  }

  transfer(to: ServerId | undefined): Promise<void> {
    return this.#askToStepDown({ type: 'transfer', to });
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

  /**
   * Reports the outcome of a `RaftRequest`. Proposals are not reported here: the state machine
   * learns their outcome through `apply` or a state transition.
   */
  settle(settlement: Settlement): void {
    const waiting = this.#waiting.get(settlement.ticket);
    if (waiting === undefined) return;
    this.#waiting.delete(settlement.ticket);
    if (settlement.outcome === 'refused') {
      waiting.reject(DqliteError.of(settlement.why, settlement.detail));
    } else if (settlement.index <= this.#appliedIndex) waiting.resolve();
    else this.#unapplied.push({ index: settlement.index, waiting });
  }

  /** Rejects all pending requests. Must be called after Raft has stopped. */
  stop(): void {
    this.#stopped = true;
    const all = [...this.#waiting.values(), ...this.#unapplied.map(({ waiting }) => waiting)];
    this.#waiting.clear();
    this.#unapplied = [];
    for (const waiting of all) waiting.reject(DqliteError.of('leadershipLost'));
  }

  /**
   * Submits a request that ends this server's leadership. The state machine is notified first and
   * stops proposing until the outcome is known, because a proposal submitted after this request
   * would be lost along with the leadership.
   */
  async #askToStepDown(request: RaftRequest): Promise<void> {
    this.#handovers++;
    if (this.#latest.state === 'leader') this.#announce();
    try {
      await this.#ask(request);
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

  #ask(request: RaftRequest): Promise<void> {
    if (this.#stopped) return Promise.reject(DqliteError.of('notLeader'));
    return new Promise((resolve, reject) => {
      this.#waiting.set(this.#deps.requests.ask(request), { resolve, reject });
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

/** The state reported until Raft has started. */
const unknownTransition: Transition = {
  state: 'follower',
  term: 0 as Term,
  leader: undefined,
  ready: false,
  transferring: false,
  configuration: { servers: [] },
};
