import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { Database } from '../../../src/client/index.ts';
import { program } from '../../support/daemon.ts';

const execute = promisify(execFile);

/** A statement that changes a whole table, or the whole database. */
export interface WholeStatement {
  /** Sets up the data that the statement works on. */
  prepare(): Promise<unknown>;
  run(): Promise<unknown>;
  /**
   * Returns whether the statement has taken effect.
   * @throws Error if it has taken effect only in part
   */
  hasHappened(): Promise<boolean>;
}

/**
 * The columns of table `t`: a round number that UPDATE increments, a key to index, and filler that
 * identifies its row.
 */
export const columns = 'id INTEGER PRIMARY KEY, round INTEGER, key TEXT, filler BLOB';
export const rowBytes = 1000;

export const databaseName = 'data';

/** Before each VACUUM, one row in every 16 is deleted, so that there are free pages to reclaim. */
const deletedPart = 16;

/** A database with a table `t`, and its expected state. */
export class WholeTable {
  readonly #database: Database;
  readonly #servers: readonly string[];
  /**
   * The number of rows that `t` must have once the import has taken effect. Until then, the table
   * is empty.
   */
  #rowCount: number;
  /** The number of UPDATEs that have taken effect. */
  round = 0;
  #deletions = 0;

  constructor(database: Database, servers: readonly string[], rowCount: number) {
    this.#database = database;
    this.#servers = servers;
    this.#rowCount = rowCount;
  }

  /**
   * Returns the statements in the order in which they run.
   * @param file the file to import
   * @param emptyFile the same file without rows
   */
  statements(file: string, emptyFile: string): Readonly<Record<string, WholeStatement>> {
    const database = this.#database;
    return {
      import: {
        prepare: () => this.#load(emptyFile),
        run: () => this.#load(file),
        hasHappened: async () => (await this.#rows()) > 0,
      },
      UPDATE: {
        prepare: async () => {},
        run: () => database.exec('UPDATE t SET round = round + 1'),
        hasHappened: async () => {
          const before = this.round;
          await this.#rows();
          return this.round > before;
        },
      },
      'CREATE INDEX': {
        prepare: () => database.exec('DROP INDEX IF EXISTS by_key'),
        run: () => database.exec('CREATE INDEX by_key ON t(key)'),
        hasHappened: async () =>
          (await this.#number("SELECT count(*) FROM sqlite_schema WHERE name = 'by_key'")) > 0,
      },
      VACUUM: {
        prepare: () => this.#leaveFreePages(),
        run: () => database.exec('VACUUM'),
        hasHappened: async () => {
          await this.#rows();
          return (await this.#number('SELECT freelist_count FROM pragma_freelist_count')) === 0;
        },
      },
    };
  }

  /**
   * Scans all rows and returns their count.
   * @throws Error if any are missing or from a different round
   */
  async #rows(): Promise<number> {
    const [found] = await this.#database
      .query(`SELECT count(*) AS count, min(round) AS least, max(round) AS most,
        sum(CAST(substr(filler, -8) AS INTEGER) = id) AS whole FROM t`)
      .all();
    const { count, least, most, whole } = found ?? {};
    if (count === 0) return 0;
    const isPossible = least === most && (least === this.round || least === this.round + 1);
    if (!isPossible || count !== this.#rowCount || whole !== count) {
      throw new Error(
        `${count} rows of the rounds ${least} to ${most}, ${whole} of them whole: not ${this.#rowCount} of round ${this.round}`,
      );
    }
    this.round = Number(least);
    return Number(count);
  }

  async #leaveFreePages(): Promise<void> {
    const part = this.#deletions;
    if (part === deletedPart - 1) throw new Error('no more rows to delete: fewer kills, please');
    this.#deletions++;
    const where = `id % ${deletedPart} = ${part}`;
    const { rowsAffected } = await this.#database.exec(`DELETE FROM t WHERE ${where}`);
    this.#rowCount -= rowsAffected;
    await this.#database.exec('CREATE TABLE spare(filler)');
    await this.#database.exec('INSERT INTO spare VALUES (zeroblob(100000))');
    await this.#database.exec('DROP TABLE spare');
  }

  async #load(file: string): Promise<void> {
    await execute(program, ['import', '-s', this.#servers.join(), databaseName, file, '--yes']);
  }

  async #number(query: string): Promise<number> {
    const [row] = await this.#database.query(query).all();
    return Number(Object.values(row ?? {})[0]);
  }
}
