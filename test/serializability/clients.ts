import { SqlConnection, WireFailure } from '../support/sql-connection.ts';
import type { Step, Transaction } from './history.ts';
import { type Attempt, kinds } from './kinds.ts';

/** Clients use so many lists at a time. Then they go on with others, because long lists make a large history. */
const listsAtOnce = 6;
const appendsPerList = 40;

/**
 * After these codes nothing has happened: `SQLITE_BUSY`, `SQLITE_BUSY_SNAPSHOT`, and `SQLITE_IOERR_NOT_LEADER`. docs/errors.md
 * promises it.
 */
const refusals: ReadonlySet<number> = new Set([5, 517, 10250]);

/** Clients that carry out random transactions, and note what they see. */
export class Clients {
  readonly history: Transaction[] = [];
  /** How often each kind of transaction has succeeded. */
  readonly succeeded = new Map<string, number>();
  /** How often each error has come. */
  readonly errors = new Map<string, number>();
  readonly #ports: () => readonly number[];
  readonly #work: Promise<void>[];
  #lastValue = 0;
  #stopped = false;

  /** @param ports those of all servers */
  constructor(count: number, ports: () => readonly number[]) {
    this.#ports = ports;
    this.#work = Array.from({ length: count }, (_, i) => this.#client(`client ${i}`));
  }

  /** Ends the transactions, and reads all lists. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#work);
    const connection = await connectToLeader(this.#ports, 'app');
    const begunAt = performance.now();
    const rows = await connection.query('SELECT id, items FROM lists');
    connection.close();
    const steps = rows.map(([id, items]): Step => {
      return { kind: 'read', list: Number(id), values: String(items).split(' ').map(Number) };
    });
    this.history.push({ outcome: 'committed', begunAt, endedAt: performance.now(), steps });
  }

  async #client(name: string): Promise<void> {
    const names = Object.keys(kinds);
    while (!this.#stopped) {
      const connection = await connectToLeader(this.#ports, 'app');
      let usable = true;
      while (usable && !this.#stopped) {
        const kind = names[Math.floor(Math.random() * names.length)] ?? '';
        usable = await this.#carryOut(connection, kind, name);
      }
      connection.close();
    }
  }

  /** Returns false if the connection cannot be used any more. */
  async #carryOut(connection: SqlConnection, kind: string, name: string): Promise<boolean> {
    const client = `${name}, ${kind}`;
    const attempt: Attempt = {
      connection,
      steps: [],
      refused: [],
      isOpen: false,
      ports: this.#ports(),
      nextValue: () => ++this.#lastValue,
      someLists: (count) => this.#someLists(count),
    };
    const begunAt = performance.now();
    try {
      await kinds[kind]?.(attempt);
      this.#noteRefused(attempt, begunAt);
      const endedAt = performance.now();
      this.history.push({ outcome: 'committed', begunAt, endedAt, steps: attempt.steps, client });
      this.succeeded.set(kind, (this.succeeded.get(kind) ?? 0) + 1);
      return true;
    } catch (error) {
      const endedAt = performance.now();
      const isRefusal = error instanceof WireFailure && refusals.has(error.code);
      const outcome = attempt.isOpen || isRefusal ? 'failed' : 'unknown';
      this.history.push({ outcome, begunAt, endedAt, steps: attempt.steps, client });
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

  #someLists(count: number): number[] {
    const first = Math.floor(this.#lastValue / (listsAtOnce * appendsPerList)) * listsAtOnce;
    const all = Array.from({ length: listsAtOnce }, (_, i) => first + i);
    return Array.from({ length: count }, () => {
      return all.splice(Math.floor(Math.random() * all.length), 1)[0] ?? first;
    });
  }
}

/** Tries one server after the other until one opens the database. */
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

/** The reads of a failed transaction before its first append. They have to fit into the order, too. */
function readsBefore(steps: readonly Step[]): Step[] {
  const end = steps.findIndex(({ kind }) => kind === 'append');
  return steps.slice(0, end < 0 ? steps.length : end);
}
