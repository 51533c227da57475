import { setTimeout as sleep } from 'node:timers/promises';
import { errorTable } from '../../../src/base/error-table.ts';
import type { Random } from '../../../src/base/random.ts';
import { ClientError, type Cluster } from '../../../src/client/index.ts';
import { Ledger } from './ledger.ts';
import { isCausedByFault } from './servers.ts';

/** The mean pause between two sign-ups. */
const pauseMs = 400;
const template = 'template';

/**
 * Tenants that come and go. Each has a feed and a name that is never used again, so whatever a
 * server keeps of a dropped database adds up.
 */
export class Turnover {
  createdCount = 0;
  droppedCount = 0;
  /** Has the writes of the present tenants, each of which is checked before it is dropped. */
  readonly #ledger = new Ledger();
  readonly #cluster: Cluster;
  readonly #random: Random;
  readonly #presentCount: number;

  /** @param presentCount the number of tenants beyond which the oldest is dropped */
  constructor(cluster: Cluster, random: Random, presentCount: number) {
    this.#cluster = cluster;
    this.#random = random;
    this.#presentCount = presentCount;
  }

  async prepare(): Promise<void> {
    await this.#cluster.database(template).exec('CREATE TABLE notes (ref TEXT)');
    await this.#cluster.configure(template, { changes: 'on' });
  }

  /** Adds a tenant, writes to two, and drops the oldest. After a failure, the next call resumes. */
  async step(): Promise<void> {
    await sleep(this.#random.int(0, 2 * pauseMs));
    const name = nameOf(this.createdCount);
    await this.#cluster.copy(template, name).catch(ignore(errorTable.databaseExists));
    this.createdCount += 1;
    await this.#writeAndFollow(name);
    await this.#write(nameOf(this.#random.int(this.droppedCount, this.createdCount - 1)));
    while (this.createdCount - this.droppedCount > this.#presentCount) await this.#dropOldest();
  }

  async #write(name: string): Promise<string> {
    const { ref, acknowledge } = this.#ledger.begin(name);
    await this.#cluster.database(name).exec('INSERT INTO notes VALUES (?)', [ref]);
    acknowledge();
    return ref;
  }

  async #writeAndFollow(name: string): Promise<void> {
    let ref: string | undefined;
    for await (const { changes } of this.#cluster.database(name).changes({ heartbeats: true })) {
      // The first heartbeat shows that the subscription has begun.
      ref ??= await this.#write(name);
      if (changes.some((change) => change.op === 'insert' && change.new.ref === ref)) return;
    }
  }

  async #dropOldest(): Promise<void> {
    const name = nameOf(this.droppedCount);
    const rows = await this.#cluster.database(name).query('SELECT ref FROM notes');
    const refs = rows.map(({ ref }) => ref);
    const problems = this.#ledger.problemsOf(name, refs);
    if (problems.length > 0) throw new Error(`before a drop, ${problems.join('; ')}`);
    this.#ledger.forget(name);
    // The tenant is counted first, because a failed drop may have taken effect.
    this.droppedCount += 1;
    for (let isDropped = false; !isDropped; ) {
      isDropped = await this.#cluster
        .drop(name)
        .catch(ignore(errorTable.databaseNotFound))
        .then(() => true, afterFault);
    }
  }
}

function nameOf(index: number): string {
  return `passing-${index + 1}`;
}

/** Returns a handler for the error which shows that an earlier, failed attempt took effect. */
function ignore({ wire }: { readonly wire: number }): (error: unknown) => void {
  return (error) => {
    if (!(error instanceof ClientError && error.wire === wire)) throw error;
  };
}

function afterFault(error: unknown): false {
  if (!isCausedByFault(error)) throw error;
  return false;
}
