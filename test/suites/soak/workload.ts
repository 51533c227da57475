import { setTimeout as sleep } from 'node:timers/promises';
import { shopFile, shopSize } from '../../../bench/lib/shop/database.ts';
import type { Random } from '../../../src/base/random.ts';
import { ClientError, type Database } from '../../../src/client/index.ts';
import type { Ledger } from './ledger.ts';
import { isCausedByFault, type Servers } from './servers.ts';
import { Turnover } from './turnover.ts';

const initialOrders = 20_000;
/** The number of tenants that exist at a time, among those that come and go. */
const passingCount = 100;
const shopperCount = 4;
/** The mean pause between two calls of a shopper, and between two visits to small databases. */
const shopperPauseMs = 100;
const visitPauseMs = 500;
/** The greatest number of calls that a shopper makes before it reconnects. */
const maxCalls = 200;

const sizeInBytes = 'SELECT page_count * page_size FROM pragma_page_count, pragma_page_size';
const createNotes = 'CREATE TABLE notes (ref TEXT)';
const insertOrder = `INSERT INTO orders (ref, customer, created, total, note)
  VALUES (?, ?, unixepoch(), 0, hex(randomblob(30)))`;

/** Transfers leave this sum as it is, and new orders add nothing to it. */
export const sumOfTotals = 'SELECT sum(total) FROM orders';

/** Returns the query for the refs that the soak test has written to a database. */
export function refsQuery(database: string): string {
  if (database !== 'shop') return 'SELECT ref FROM notes';
  return `SELECT ref FROM orders WHERE id > ${initialOrders}`;
}

/** The clients of the shop, of its feed, of the small databases and of the passing tenants. */
export class Workload {
  /** The refs that the shop's feed has delivered. */
  readonly feed: string[] = [];
  /** The value of `sumOfTotals`. */
  total = 0;
  /** The size of the shop, beside which the other databases hardly grow. */
  dataBytes = 0;
  /** The number of calls that have failed, by the error's code. */
  readonly failures = new Map<string, number>();
  /** The latencies of the shop's calls. The reader empties this list. */
  readonly latenciesMs: number[] = [];
  turnover: Turnover | undefined;
  readonly #servers: Servers;
  readonly #ledger: Ledger;
  readonly #random: Random;
  readonly #tenants: readonly string[];
  #cursor: string | undefined;

  constructor(servers: Servers, ledger: Ledger, random: Random, tenantCount: number) {
    this.#servers = servers;
    this.#ledger = ledger;
    this.#random = random;
    this.#tenants = Array.from({ length: tenantCount }, (_, index) => `tenant-${index + 1}`);
  }

  /** Creates the shop, the small databases, and an empty one for the program under a lease. */
  async prepare(directory: string): Promise<void> {
    const servers = this.#servers;
    const file = shopFile(directory, shopSize(initialOrders, 0));
    await servers.command('import', ...servers.clientFlags, 'shop', file);
    await servers.command('database', 'set', ...servers.clientFlags, 'shop', 'changes', 'on');
    await this.#using('shop', async (shop) => {
      this.total = await shop.query(sumOfTotals).value();
      for await (const { cursor } of shop.changes({ heartbeats: true })) {
        this.#cursor = cursor;
        break;
      }
    });
    await this.#using('leased', (database) => database.exec(createNotes));
    const writes = new Map(this.#tenants.map((name) => [name, this.#ledger.begin(name)]));
    const insert = (name: string) => `INSERT INTO notes VALUES ('${writes.get(name).ref}')`;
    await servers.inEach(this.#tenants, (name) => `${createNotes}; ${insert(name)}`);
    for (const { acknowledge } of writes.values()) acknowledge();
    this.turnover = new Turnover(await servers.connectCluster(), this.#random, passingCount);
    await this.turnover.prepare();
  }

  /** Reads and writes until `signal` is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const repeat = async (step: () => Promise<unknown>): Promise<void> => {
      while (!signal.aborted) await step().catch((error) => this.#countFailure(error));
    };
    const shop = () => this.#using('shop', (database) => this.#shop(database, signal));
    await Promise.all([
      ...Array.from({ length: shopperCount }, () => repeat(shop)),
      repeat(() => this.#visitTenant()),
      repeat(() => this.turnover.step()),
    ]);
  }

  /** Follows the shop's feed until `signal` is aborted. The client resumes it by itself. */
  async followFeed(signal: AbortSignal): Promise<void> {
    const follow = async (shop: Database): Promise<void> => {
      for await (const { changes } of shop.changes({ after: this.#cursor, signal })) {
        for (const change of changes) if (change.op === 'insert') this.feed.push(change.new.ref);
      }
    };
    await this.#using('shop', follow).catch((error) => {
      if (!signal.aborted) throw error;
    });
  }

  /** Calls `use` with a new connection. */
  async #using<T>(name: string, use: (database: Database) => Promise<T>): Promise<T> {
    const database = await this.#servers.connect(name);
    try {
      return await use(database);
    } finally {
      database.close();
    }
  }

  async #shop(shop: Database, signal: AbortSignal): Promise<void> {
    this.dataBytes = await shop.query(sizeInBytes).value();
    for (let calls = this.#random.int(1, maxCalls); calls > 0 && !signal.aborted; calls--) {
      await sleep(this.#random.int(0, 2 * shopperPauseMs));
      const startedAt = performance.now();
      try {
        await this.#callShop(shop);
      } finally {
        this.latenciesMs.push(performance.now() - startedAt);
      }
    }
  }

  #callShop(shop: Database): Promise<unknown> {
    const customer = this.#random.int(1, shopSize(initialOrders, 0).customers);
    const kind = this.#random.int(1, 4);
    if (kind === 1) {
      const page = 'SELECT * FROM orders WHERE customer = ? ORDER BY created DESC LIMIT 20';
      return shop.query(page, [customer]);
    }
    if (kind > 2) return this.#write('shop', (ref) => shop.exec(insertOrder, [ref, customer]));
    const [from, to] = [this.#random.int(1, initialOrders), this.#random.int(1, initialOrders)];
    return this.#write('shop', (ref) =>
      shop.transaction(async (tx) => {
        const amount = await tx.query('SELECT total / 2 FROM orders WHERE id = ?', [from]).value();
        await tx.exec('UPDATE orders SET total = total - ? WHERE id = ?', [amount, from]);
        await tx.exec('UPDATE orders SET total = total + ? WHERE id = ?', [amount, to]);
        await tx.exec(insertOrder, [ref, customer]);
      }),
    );
  }

  async #visitTenant(): Promise<void> {
    await sleep(this.#random.int(0, 2 * visitPauseMs));
    const name = this.#tenants[this.#random.int(0, this.#tenants.length - 1)];
    await this.#using(name, (database) =>
      this.#write(name, (ref) => database.exec('INSERT INTO notes VALUES (?)', [ref])),
    );
  }

  async #write(database: string, send: (ref: string) => Promise<unknown>): Promise<void> {
    const { ref, write, acknowledge } = this.#ledger.begin(database);
    try {
      await send(ref);
      acknowledge();
    } catch (error) {
      write.isRefused = error instanceof ClientError && error.retryable;
      throw error;
    }
  }

  #countFailure(error: unknown): void {
    if (!isCausedByFault(error)) throw error;
    this.failures.set(error.code, (this.failures.get(error.code) ?? 0) + 1);
  }
}
