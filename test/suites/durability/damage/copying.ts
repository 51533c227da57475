/** Copies the directory of a server while a client writes to it. */
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Random } from '../../../../src/base/random.ts';
import { SqlConnection } from '../../../support/sql-connection.ts';

/** Checkpoints, snapshots and new segments all come every few dozen commits. */
export const busyFlags = [
  '--memory',
  '2MiB',
  '--snapshot-threshold',
  '24',
  '--snapshot-trailing',
  '24',
];

/** Each commit adds the next id to the table `t` of the database `app`, and changes a few other pages. */
export class Writer {
  committed = 0;
  readonly #random: Random;
  #connection: SqlConnection | undefined;

  constructor(random: Random) {
    this.#random = random;
  }

  async connect(port: number): Promise<void> {
    const isNew = this.#connection === undefined;
    this.#connection = await SqlConnection.open(port, 'app');
    if (!isNew) return;
    await this.#connection.exec(
      'CREATE TABLE t (id INTEGER PRIMARY KEY); CREATE TABLE filler AS SELECT randomblob(3000) AS v FROM generate_series(1, 200)',
    );
  }

  async commit(count = 1): Promise<void> {
    for (let left = count; left > 0; left--) {
      const from = this.#random.int(1, 190);
      await this.#connection.exec(
        `BEGIN; INSERT INTO t VALUES (${++this.committed}); UPDATE filler SET v = randomblob(3000) WHERE rowid BETWEEN ${from} AND ${from + 3}; COMMIT`,
      );
    }
  }

  close(): void {
    this.#connection?.close();
  }
}

/** Copies the files in random order, and deletes nothing from `to`. */
export async function copyFiles(
  from: string,
  to: string,
  random: Random,
  afterEach = async () => {},
): Promise<void> {
  mkdirSync(to, { recursive: true, mode: 0o700 });
  const files = readdirSync(from, { withFileTypes: true }).filter((one) => one.isFile());
  while (files.length > 0) {
    const [{ name }] = files.splice(random.int(0, files.length - 1), 1);
    try {
      // `copyFileSync` never returns if the file shrinks, as a segment does when it is closed.
      writeFileSync(join(to, name), readFileSync(join(from, name)));
    } catch (error) {
      if (error.code !== 'ENOENT') throw error;
    }
    await afterEach();
  }
}

/** Repeats a copy until no file has changed during it. */
export async function copyAtRest(from: string, to: string, random: Random): Promise<void> {
  const state = () => String(readdirSync(from).map((name) => [name, modifiedAt(join(from, name))]));
  for (let before = ''; before !== state(); ) {
    before = state();
    rmSync(to, { recursive: true, force: true });
    await copyFiles(from, to, random);
  }
}

export function modifiedAt(path: string): number | undefined {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs;
}
