import { DqliteError, type ErrorName } from '../../src/base/errors.ts';
import type { Index, ServerId, Term } from '../../src/base/ids.ts';
import type { Consensus } from '../../src/gateway/ports/consensus.ts';
import type { Configuration, EntryName } from '../../src/protocol/log.ts';
import type { Applied, Change, Ticket, Transition } from '../../src/raft/events.ts';
import type { StateMachine } from '../../src/raft/ports.ts';
import type { Proposer } from '../../src/replica/proposer.ts';
import { encoded, type UnencodedPart } from '../../src/vfs/checkpoint/unencoded-part.ts';

export const selfId = 1n as ServerId;
export const selfAddress = '127.0.0.1:9001';

/**
 * A fake Raft that lets the test decide when commands commit, and when leadership is confirmed or
 * lost.
 */
export class FakeConsensus implements Consensus, Proposer {
  machine: StateMachine | undefined;
  latest: Transition;
  /** Whether the leader has a lease. */
  lease = true;
  /** If true, every proposal commits immediately. Otherwise the test must call `commit`. */
  committing = true;
  /** The uncommitted proposals. */
  waiting: { readonly ticket: Ticket; readonly command: Buffer }[] = [];
  /** Every command proposed so far. */
  readonly proposed: Buffer[] = [];
  /** The `confirmLeadership` calls that are waiting for `confirm`. */
  confirmations: { resolve(): void; reject(error: DqliteError): void }[] = [];
  readonly changes: Change[] = [];
  readonly transfers: (ServerId | undefined)[] = [];
  /** The error with which membership changes and transfers fail, or undefined if they succeed. */
  refusal: ErrorName | undefined;
  readonly #unapplied: (() => void)[] = [];
  #lastTicket = 0;
  #index = 0;

  constructor(configuration: Configuration = oneVoter) {
    this.latest = {
      state: 'follower',
      term: 0 as Term,
      leader: undefined,
      ready: false,
      transferring: false,
      configuration,
    };
  }

  holdsLeaderLease(): boolean {
    return this.lease;
  }

  propose(term: Term, unencoded: Buffer | UnencodedPart): Ticket {
    const command = encoded(unencoded);
    if (term !== this.latest.term) throw new Error('a proposal for another term');
    const ticket = ++this.#lastTicket;
    this.proposed.push(command);
    this.waiting.push({ ticket, command });
    if (this.committing) queueMicrotask(() => this.commit());
    return ticket;
  }

  /** Commits the oldest `count` proposals in one batch. */
  commit(count = this.waiting.length): void {
    const oldest = this.waiting.splice(0, count);
    this.apply(oldest.map(({ ticket }) => this.entry(Buffer.alloc(0), ticket)));
  }

  /** Commits a command that another server proposed. */
  commitForeign(command: Buffer): void {
    this.apply([this.entry(command, undefined)]);
  }

  entry(data: Buffer, ticket: Ticket | undefined): Applied {
    const index = ++this.#index as Index;
    return { entry: { index, term: this.latest.term, type: 'command', data }, ticket };
  }

  apply(entries: readonly Applied[]): void {
    if (entries.length > 0) this.machine?.apply(entries);
    for (const resolve of this.#unapplied.splice(0)) resolve();
  }

  become(change: Partial<Transition>): void {
    this.latest = { ...this.latest, ...change };
    this.machine?.transition(this.latest);
  }

  /** Makes this server the leader of the next term. */
  lead(ready = true): void {
    const term = (this.latest.term + 1) as Term;
    const leader = { id: selfId, address: selfAddress };
    this.become({ state: 'leader', term, leader, ready, transferring: false });
  }

  /** Makes another server the leader, and drops the pending proposals. */
  loseLeadership(): void {
    this.waiting = [];
    const term = (this.latest.term + 1) as Term;
    const leader = { id: 2n as ServerId, address: '127.0.0.1:9002' };
    this.become({ state: 'follower', term, leader, ready: false, transferring: false });
  }

  confirmLeadership(): Promise<void> {
    return new Promise((resolve, reject) => this.confirmations.push({ resolve, reject }));
  }

  /**
   * Resolves once the log entry at `index` has been applied, as on a real server. The test applies
   * entries by calling `commitForeign`.
   */
  async untilApplied({ index }: EntryName): Promise<void> {
    while (this.#index < index) {
      await new Promise<void>((resolve) => this.#unapplied.push(resolve));
    }
  }

  /** Resolves all pending `confirmLeadership` calls, or rejects them with `refusal`. */
  confirm(refusal?: ErrorName): void {
    for (const { resolve, reject } of this.confirmations.splice(0)) {
      if (refusal === undefined) resolve();
      else reject(DqliteError.of(refusal));
    }
  }

  change(change: Change): Promise<void> {
    this.changes.push(change);
    return this.#outcome();
  }

  transfer(to: ServerId | undefined): Promise<void> {
    this.transfers.push(to);
    return this.#outcome();
  }

  #outcome(): Promise<void> {
    if (this.refusal === undefined) return Promise.resolve();
    return Promise.reject(DqliteError.of(this.refusal));
  }
}

const oneVoter: Configuration = {
  servers: [{ id: selfId, address: selfAddress, role: 'voter' }],
};
