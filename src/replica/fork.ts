import type { Clock } from '../base/clock.ts';
import type { Lifetime } from '../base/lifetime.ts';
import { nextTurn } from '../base/next-turn.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import type { SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import { ForkSpiller } from '../vfs/pool/fork-spiller.ts';
import { CapturedTransaction } from '../vfs/versions/captured-transaction.ts';
import { Database } from '../vfs/versions/database.ts';
import { Replica } from './replica.ts';
import type { SqlStateMachine } from './state-machine.ts';

/** Commits take no round trip, so one transaction at a time is enough. */
const limits = { maxSpeculativeTransactions: 1, maxSpeculativePages: Number.POSITIVE_INFINITY };

/**
 * A private copy of a database's committed version, which shares all pages that it does not change.
 * It stands in for the state machine, and is in no catalog, so its transactions reach neither the log
 * nor any snapshot or subscriber. It ends when its last user closes it.
 */
export class Fork extends Replica implements Pick<SqlStateMachine, 'open' | 'close' | 'submit'> {
  readonly #clock: Clock;
  readonly #originLifetime: Lifetime;
  readonly #commits = new SerialQueue();
  readonly #spiller: ForkSpiller;

  constructor(machine: SqlStateMachine, name: string, clock: Clock) {
    const origin = machine.open(name);
    const { committed: version, store } = origin.database;
    origin.database.pin(version);
    let isReleased = false;
    const release = (): void => {
      if (isReleased) return;
      isReleased = true;
      origin.database.unpin(version);
      machine.close(origin);
    };
    super(new Database(store, name, undefined, { version, release }), limits, origin.replicated);
    this.#clock = clock;
    this.#originLifetime = origin.lifetime;
    this.#spiller = new ForkSpiller(store.memory);
  }

  /** A fork's statements reveal its origin's data, so they must not pass to that one's successor. */
  override get lifetime(): Lifetime {
    return this.#originLifetime;
  }

  /** No checkpoint frees a fork's pages, so its writer does not wait for one. */
  override get hasCapacity(): boolean {
    return this.database.speculativeCount < limits.maxSpeculativeTransactions;
  }

  open(): Replica {
    this.users++;
    return this;
  }

  close(): void {
    if (--this.users > 0) return;
    this.#spiller.end();
    this.database.close();
  }

  submit(transaction: SpeculativeTransaction): void {
    this.captured(transaction);
    void this.#commits.run(async () => {
      await nextTurn(this.#clock);
      if (transaction instanceof CapturedTransaction) await this.#spiller.add(transaction.slots);
      if (this.database.closed) return;
      this.commitOldest();
      this.wakeCommitted();
    });
  }
}
