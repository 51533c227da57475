import type { Index } from '../base/ids.ts';
import { maxBatchEntries, type UsageBatch } from '../protocol/usage-batch.ts';
import type { Account, UnsentUsage } from './unsent-usage.ts';

/** Hands a batch to the leader, and resolves once it is committed. */
export type Deliver = (batch: UsageBatch) => Promise<void>;

export interface UsageSenderDependencies extends Pick<UsageBatch, 'member' | 'run'> {
  readonly unsent: UnsentUsage;
  readonly appliedIndex: () => Index;
}

/**
 * Turns a server's counts into numbered batches. Only one is unacknowledged at a time, and is sent
 * again before any other, so the leader needs to remember only the last number.
 */
export class UsageSender {
  readonly #deps: UsageSenderDependencies;
  #sequence = 0;
  #unacknowledged: readonly Account[] = [];
  #lastTurn: Promise<unknown> = Promise.resolve();

  constructor(deps: UsageSenderDependencies) {
    this.#deps = deps;
  }

  get isDone(): boolean {
    return this.#unacknowledged.length === 0 && this.#deps.unsent.isEmpty;
  }

  /** The last batch, which has no entries once it has been acknowledged. */
  get pending(): UsageBatch {
    const { appliedIndex, member, run } = this.#deps;
    // A leader that has started from a snapshot knows the databases only from that index on.
    const entries = this.#unacknowledged.map(({ index, lifetime, name, ...counts }) => ({
      database: name,
      index: lifetime.endedBy === undefined ? appliedIndex() : index,
      ...counts,
    }));
    return { member, run, sequence: this.#sequence, entries };
  }

  /** Sends everything that has been counted so far. After a failure, the rest stays for the next call. */
  async sendAll(deliver: Deliver): Promise<void> {
    const { unsent } = this.#deps;
    unsent.beginRound();
    while (await this.#send(deliver, () => unsent.takeDue(maxBatchEntries)));
  }

  /** Sends the counts of one database, without waiting for the end of `sendAll`. */
  async sendOne(deliver: Deliver, database: string): Promise<void> {
    await this.#send(deliver, () => this.#deps.unsent.take(database));
  }

  /** Resolves to false if `take` has returned nothing. */
  #send(deliver: Deliver, take: () => Account[]): Promise<boolean> {
    const deliverPending = async (): Promise<boolean> => {
      if (this.#unacknowledged.length === 0) return false;
      await deliver(this.pending);
      this.#unacknowledged = [];
      return true;
    };
    const turn = this.#lastTurn.then(async () => {
      await deliverPending();
      this.#unacknowledged = take();
      this.#sequence++;
      return deliverPending();
    });
    this.#lastTurn = turn.catch(() => {});
    return turn;
  }
}
