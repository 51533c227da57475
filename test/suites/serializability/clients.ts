import { type Random, seededRandom } from '../../../src/base/random.ts';
import { SqlConnection, WireFailure } from '../../support/sql-connection.ts';
import type { Step, Transaction } from './history.ts';
import { type Attempt, kinds } from './kinds.ts';

/**
 * Clients work on `listsAtOnce` lists at a time, and move on to new ones after about
 * `appendsPerList` appends per list. Every read records a whole list, so long lists would make the
 * history large.
 */
const listsAtOnce = 6;
const appendsPerList = 40;

/**
 * The codes for which docs/reference/errors.md guarantees that nothing was executed: `SQLITE_BUSY`,
 * `SQLITE_BUSY_SNAPSHOT` and `SQLITE_IOERR_NOT_LEADER`.
 */
const refusals: ReadonlySet<number> = new Set([5, 517, 10250]);

/** Clients that run random transactions and record what they observe. */
export class Clients {
  readonly history: Transaction[] = [];
  /** The number of successful transactions of each kind. */
  readonly succeeded = new Map<string, number>();
  /** The number of occurrences of each error. */
  readonly errors = new Map<string, number>();
  /** Committed receipts that are not stored under their id, and failed ones that are stored. */
  readonly wrongReceipts: string[] = [];
  readonly #receipts = { committed: [] as Attempt['receipts'], failed: [] as Attempt['receipts'] };
  readonly #ports: () => readonly number[];
  readonly #work: Promise<void>[];
  #lastValue = 0;
  #stopped = false;

  /** @param ports returns the ports of all servers */
  constructor(count: number, ports: () => readonly number[], seed: number) {
    this.#ports = ports;
    this.#work = Array.from({ length: count }, (_, i) =>
      this.#client(`client ${i}`, seededRandom(seed * count + i)),
    );
  }

  /** Stops the transactions, and reads all lists. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#work);
    const connection = await connectToLeader(this.#ports, 'app');
    const begunAt = performance.now();
    const rows = await connection.query('SELECT id, items FROM lists');
    this.#checkReceipts(await connection.query('SELECT value, id FROM receipts'));
    connection.close();
    const steps = rows.map(([id, items]): Step => {
      return { kind: 'read', list: Number(id), values: String(items).split(' ').map(Number) };
    });
    this.history.push({ outcome: 'committed', begunAt, endedAt: performance.now(), steps });
  }

  #checkReceipts(rows: readonly unknown[][]): void {
    const stored = new Map(rows.map(([value, id]) => [Number(value), id]));
    for (const [outcome, receipts] of Object.entries(this.#receipts)) {
      for (const { id, value } of receipts) {
        if (stored.get(value) === (outcome === 'committed' ? id : undefined)) continue;
        this.wrongReceipts.push(
          `${value} ${outcome} as ${id}, and is stored as ${stored.get(value)}`,
        );
      }
    }
  }

  async #client(name: string, random: Random): Promise<void> {
    const names = Object.keys(kinds);
    while (!this.#stopped) {
      const connection = await connectToLeader(this.#ports, 'app');
      let usable = true;
      while (usable && !this.#stopped) {
        const kind = names[random.int(0, names.length - 1)] ?? '';
        usable = await this.#carryOut(connection, kind, name, random);
      }
      connection.close();
    }
  }

  /** Runs one transaction. Returns false if the connection is no longer usable. */
  async #carryOut(
    connection: SqlConnection,
    kind: string,
    name: string,
    random: Random,
  ): Promise<boolean> {
    const client = `${name}, ${kind}`;
    const attempt: Attempt = {
      connection,
      random,
      steps: [],
      refused: [],
      receipts: [],
      isOpen: false,
      ports: this.#ports(),
      nextValue: () => ++this.#lastValue,
      someLists: (count) => this.#someLists(count, random),
    };
    const begunAt = performance.now();
    try {
      await kinds[kind]?.(attempt);
      this.#noteRefused(attempt, begunAt);
      this.#receipts.committed.push(...attempt.receipts);
      const endedAt = performance.now();
      this.history.push({ outcome: 'committed', begunAt, endedAt, steps: attempt.steps, client });
      this.succeeded.set(kind, (this.succeeded.get(kind) ?? 0) + 1);
      return true;
    } catch (error) {
      const endedAt = performance.now();
      const isRefusal = error instanceof WireFailure && refusals.has(error.code);
      const outcome = attempt.isOpen || isRefusal ? 'failed' : 'unknown';
      this.history.push({ outcome, begunAt, endedAt, steps: attempt.steps, client });
      if (outcome === 'failed') this.#receipts.failed.push(...attempt.receipts);
      const seen = readsBefore(attempt.steps);
      if (outcome === 'failed' && seen.length > 0) {
        this.history.push({ outcome: 'committed', begunAt, endedAt, steps: seen, client });
      }
      const message = String(error);
      this.errors.set(message, (this.errors.get(message) ?? 0) + 1);
      return false;
    }
  }

  #noteRefused({ refused: steps }: Attempt, begunAt: number): void {
    const endedAt = performance.now();
    if (steps.length > 0) this.history.push({ outcome: 'failed', begunAt, endedAt, steps });
  }

  #someLists(count: number, random: Random): number[] {
    const first = Math.floor(this.#lastValue / (listsAtOnce * appendsPerList)) * listsAtOnce;
    const all = Array.from({ length: listsAtOnce }, (_, i) => first + i);
    return Array.from({ length: count }, () => {
      return all.splice(random.int(0, all.length - 1), 1)[0] ?? first;
    });
  }
}

/** Tries each server in turn until one opens the database. */
export async function connectToLeader(
  portsNow: () => readonly number[],
  database: string,
): Promise<SqlConnection> {
  for (let i = 0; ; i++) {
    const ports = portsNow();
    try {
      return await SqlConnection.open(ports[i % ports.length] ?? 0, database);
    } catch {
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }
}

/**
 * Returns a failed transaction's reads before its first append, which must also fit into the serial
 * order.
 */
function readsBefore(steps: readonly Step[]): Step[] {
  const end = steps.findIndex(({ kind }) => kind === 'append');
  return steps.slice(0, end < 0 ? steps.length : end);
}
