import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { type Random, seededRandom } from '../../src/base/random.ts';
import { Follower } from './follower.ts';
import { command } from './subscriber.ts';

/**
 * Consumers of the typed feed of one database, which has the table `checkpoints (n)`. They only collect lines: consumer.py applies those to
 * native SQLite by the rules of the manual, and compares each copy with the dump of each checkpoint.
 */
export class ExactCopies {
  readonly #t: Test;
  readonly #database: string;
  readonly #addresses: readonly string[];
  readonly #folder: string;
  readonly #random: Random;
  readonly #consumers: { follower: Follower; tables: string[] | null; lines: string[] }[] = [];

  constructor(
    t: Test,
    database: string,
    addresses: readonly string[],
    folder: string,
    seed: number,
  ) {
    this.#t = t;
    this.#database = database;
    this.#addresses = addresses;
    this.#folder = folder;
    this.#random = seededRandom(seed);
  }

  /** How many `alter` events the first consumer has got. */
  get alters(): number {
    return this.#consumers[0].lines.join().split('{"op":"alter"').length - 1;
  }

  /** Starts a consumer of these tables, or of all. Resolves when it has the initial rows. */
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

  /** Call this after `n` was inserted into `checkpoints`, and before the next write. */
  dump(n: number): Promise<void> {
    return command(this.#addresses.join(), 'dump', this.#database, join(this.#folder, `${n}.db`));
  }

  /** Returns at how many checkpoints each copy was compared. Rejects if one has differed. */
  async compare(lastCheckpoint: number): Promise<number[]> {
    const readers = [];
    for (const { follower, lines, tables } of this.#consumers) {
      await follower.until(`"new":{"n":${lastCheckpoint}}`);
      await follower.stop();
      const file = join(this.#folder, `feed${readers.length}`);
      await writeFile(file, lines.join('\n'));
      readers.push({ file, tables });
    }
    const script = join(import.meta.dirname, 'consumer.py');
    const consumer = promisify(execFile)('python3', [script, this.#folder]);
    consumer.child.stdin.end(JSON.stringify(readers));
    return JSON.parse((await consumer).stdout);
  }
}
