import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { type Random, seededRandom } from '../../../src/base/random.ts';
import { Follower } from './follower.ts';
import { command } from './subscriber.ts';

/**
 * Verifies that the change feed in its `typed` format is enough to build exact copies of a
 * database. The database must have a table `checkpoints (n)`, in which the test inserts a row to
 * mark each point for comparison. The consumers here only collect the feed's lines. consumer.py
 * then applies those lines to native SQLite by the documented rules, and compares each copy with
 * the dump taken at each marked point.
 */
export class ExactCopies {
  readonly #t: Test;
  readonly #database: string;
  readonly #addresses: readonly string[];
  readonly #directory: string;
  readonly #random: Random;
  readonly #consumers: { follower: Follower; tables: string[] | null; lines: string[] }[] = [];

  constructor(
    t: Test,
    database: string,
    addresses: readonly string[],
    directory: string,
    seed: number,
  ) {
    this.#t = t;
    this.#database = database;
    this.#addresses = addresses;
    this.#directory = directory;
    this.#random = seededRandom(seed);
  }

  /** The number of `alter` events that the first consumer has received. */
  get alters(): number {
    return this.#consumers[0].lines.join().split('{"op":"alter"').length - 1;
  }

  /**
   * Starts a consumer of the given tables, or of all tables. Resolves once it has the initial rows.
   */
  async add(names?: readonly string[]): Promise<void> {
    const tables = names === undefined ? null : ['checkpoints', ...names];
    const parameters = { format: 'typed', ...(tables && { tables: tables.join() }) };
    const lines: string[] = [];
    const random = seededRandom(this.#random.int(1, 1_000_000));
    const follower = new Follower(this.#database, this.#addresses, random, parameters, (commit) =>
      lines.push(...commit),
    );
    this.#t.teardown(() => follower.stop());
    this.#consumers.push({ follower, tables, lines });
    await follower.until('checkpoints');
  }

  /** Starts a consumer of about half of these tables. */
  addRandom(names: readonly string[]): Promise<void> {
    return this.add(names.filter(() => this.#random.int(0, 1) === 0));
  }

  /**
   * Dumps the database. Call this after inserting `n` into `checkpoints`, and before the next
   * write.
   */
  dump(n: number): Promise<void> {
    return command(
      this.#addresses.join(),
      'dump',
      this.#database,
      join(this.#directory, `${n}.db`),
    );
  }

  /**
   * Returns the number of checkpoints at which each copy was compared. Rejects if any copy
   * differed.
   */
  async compare(lastCheckpoint: number): Promise<number[]> {
    const readers = [];
    for (const { follower, lines, tables } of this.#consumers) {
      await follower.until(`"new":{"n":${lastCheckpoint}}`);
      await follower.stop();
      const file = join(this.#directory, `feed${readers.length}`);
      await writeFile(file, lines.join('\n'));
      readers.push({ file, tables });
    }
    const script = join(import.meta.dirname, 'consumer.py');
    const consumer = promisify(execFile)('python3', [script, this.#directory]);
    consumer.child.stdin.end(JSON.stringify(readers));
    return JSON.parse((await consumer).stdout);
  }
}
