import { effectsOf } from '../../../packages/client/src/internal.ts';
import type { LeaderAccess } from '../../admin/leader-access.ts';
import { isExpected } from '../../base/errors.ts';
import { internalHint } from '../../base/sql-hints.ts';
import { quotedText } from '../../base/sql-names.ts';
import { BusyError, SqlError } from '../../wire/client-error.ts';
import { pause, signalOf } from '../../wire/deadline.ts';
import { type NewSession, settingsOf } from '../each-database.ts';
import type { Statement } from '../sql/script-reader.ts';
import type { SqlRunner } from '../sql-runner.ts';
import type { Migration } from './migration-files.ts';
import type { MigrationFolder } from './migration-folder.ts';
import { type Plan, planOf } from './migration-plan.ts';
import { checkOrphans, countOrphans } from './orphans.ts';

export interface MigratorOptions {
  readonly folder: MigrationFolder;
  /** See `planOf`. */
  readonly baseline: readonly Migration[];
  readonly leader: LeaderAccess;
  /** The time for one file in one database, including failovers and the wait for the lock. */
  readonly timeoutMs: number;
  /** Whether a database that does not exist is created. */
  readonly creates: boolean;
}

const createRecord = `CREATE TABLE IF NOT EXISTS dqlited_migrations (
  name TEXT PRIMARY KEY NOT NULL, hash TEXT NOT NULL, applied_at TEXT NOT NULL) WITHOUT ROWID`;
const readRecord = 'SELECT name, hash FROM dqlited_migrations';
const countTables = `SELECT sum(name = 'dqlited_migrations'), sum(name NOT GLOB 'dqlited_*')
  FROM sqlite_master WHERE type = 'table' AND name NOT GLOB 'sqlite_*'`;

/** The most statements in one request, and the size from which a statement is sent on its own. */
const maxBatch = { statements: 64, statementBytes: 4096 } as const;
const busyPauseMs = 100;

/**
 * Migrates one database. Each file has its own transaction, which reads the record under the write
 * lock and adds to it. So after any interruption, and beside any other copy of the command, it is
 * safe to simply try again.
 */
export class Migrator {
  readonly #newSession: NewSession;
  readonly #options: MigratorOptions;
  #runner!: SqlRunner;
  #signal: AbortSignal | undefined;
  /** The line of the statement at which the current attempt has failed. */
  #line: number | undefined;

  constructor(newSession: NewSession, options: MigratorOptions) {
    this.#newSession = newSession;
    this.#options = options;
  }

  /** Finds out what is pending, and changes nothing. */
  plan(): Promise<Plan> {
    return this.#inSession(() => this.#readPlan(true));
  }

  /**
   * Takes the first step of a plan: records the baseline, or else applies one file. If the plan is
   * out of date, this changes nothing.
   * @returns the plan for the rest, or undefined if the database has been dropped
   */
  step(expected: Plan): Promise<Plan | undefined> {
    const file = expected.baseline.length > 0 ? undefined : expected.pending[0];
    return this.#inSession(async () => {
      const check = file && (await this.#setUp(file));
      await this.#query('BEGIN EXCLUSIVE');
      const plan = await this.#readPlan(expected.last !== undefined);
      const { baseline, last, pending } = plan;
      const mayBeGone = last === undefined && !this.#options.creates;
      if (mayBeGone && (await settingsOf(this.#runner, this.#signal)) === undefined) return;
      if (last !== expected.last || baseline.length !== expected.baseline.length) return plan;
      if (file === undefined) {
        await this.#commit(baseline);
        return { last, baseline: [], pending };
      }
      await this.#run(file.statements);
      await check?.();
      await this.#commit([file]);
      return { last: file.name, baseline, pending: pending.slice(1) };
    }, file);
  }

  /** Runs `attempt` in a new session, so that no file sees the settings or temporary tables of another. */
  async #inSession<T>(attempt: () => Promise<T>, file?: Migration): Promise<T> {
    const { leader, timeoutMs } = this.#options;
    this.#signal = signalOf({ timeoutMs });
    for (;;) {
      try {
        return await leader.withRetries(async () => {
          this.#runner = this.#newSession();
          this.#line = undefined;
          try {
            return await attempt();
          } finally {
            if (this.#runner.inTransaction) await this.#runner.rollBack();
          }
        });
      } catch (error) {
        // Another copy of this command may hold the lock for as long as its file takes.
        if (error instanceof BusyError && this.#signal?.aborted !== true) {
          await pause(busyPauseMs, undefined);
          continue;
        }
        if (file !== undefined && isExpected(error))
          error.message = `${file.name}${this.#line ? `, line ${this.#line}` : ''}: ${error.message}`;
        throw error;
      }
    }
  }

  /** @param expectsRecord saves a request if it is right */
  async #readPlan(expectsRecord: boolean): Promise<Plan> {
    let rows = expectsRecord ? await this.#query(readRecord).catch(ignoreRefusal) : undefined;
    const [[hasRecord, tables] = []] = rows?.length ? [] : await this.#query(countTables);
    if (Number(hasRecord)) rows = await this.#query(readRecord);
    const hashes = new Map(rows?.map(([name = '', hash = '']) => [name, hash]));
    const { baseline, folder } = this.#options;
    return planOf({ hashes, hasTables: Number(tables) > 0 }, folder, baseline);
  }

  /** Prepares the session for a file. Returns the check for new orphans, if the file needs one. */
  async #setUp(file: Migration): Promise<(() => Promise<void>) | undefined> {
    await this.#run(file.setup);
    // Nothing in one file shows whether a later one brings a dropped table back.
    const foreignKeys = file.dropsTable ? 'off' : file.foreignKeys;
    if (foreignKeys !== undefined) await this.#query(`PRAGMA foreign_keys=${foreignKeys}`);
    if (foreignKeys !== 'off' && !file.checksKeys) return undefined;
    const allowsOrphans =
      (await settingsOf(this.#runner, this.#signal))?.['foreign-keys'] === 'off';
    if (allowsOrphans && !file.checksKeys) return undefined;
    // The file is not to blame for older orphans, or for a key that SQLite cannot check.
    const before = await this.#query(countOrphans).catch(ignoreMismatch);
    const remedies = [
      ...(allowsOrphans ? [] : ["change the database's setting foreign-keys to off"]),
      ...(file.checksKeys ? ['remove PRAGMA foreign_key_check'] : []),
    ];
    const wayOut = `${remedies.join(' and ')} to allow this`;
    return before && (async () => checkOrphans(before, await this.#query(countOrphans), wayOut));
  }

  async #commit(files: readonly Migration[]): Promise<void> {
    const rows = files.map(
      ({ hash, name }) => `(${quotedText(name)}, '${hash}', strftime('%Y-%m-%dT%H:%M:%fZ'))`,
    );
    const insert = `INSERT INTO dqlited_migrations VALUES ${rows.join()}`;
    const sql = [createRecord, insert, 'COMMIT'].map((one) => internalHint + one).join(';');
    await this.#runner.use(effectsOf('COMMIT'), this.#signal, (connection) =>
      connection.exec(sql, [], this.#signal),
    );
  }

  async #run(statements: readonly Statement[]): Promise<void> {
    const runner = this.#runner;
    for (let at = 0; at < statements.length; ) {
      try {
        const next = statements.slice(at, at + maxBatch.statements);
        const end = next.findIndex((one) => !canBeBatched(one));
        const progress = await runner.runTogether(
          end < 0 ? next : next.slice(0, end),
          this.#signal,
        );
        if (progress === undefined) await runner.query(next[0]?.sql ?? '', () => {}, this.#signal);
        at += progress?.count ?? 1;
        if (progress?.error !== undefined) throw progress.error;
      } catch (error) {
        this.#line = statements[at]?.line;
        throw error;
      }
    }
  }

  async #query(sql: string): Promise<string[][]> {
    const rows: string[][] = [];
    await this.#runner.query(
      internalHint + sql,
      (row) => void rows.push(row.map((cell) => ('value' in cell ? String(cell.value) : ''))),
      this.#signal,
    );
    return rows;
  }
}

function canBeBatched({ effects, sql }: Statement): boolean {
  const isPlain = effects.returns === 'none' && effects.control === undefined;
  return isPlain && sql.length < maxBatch.statementBytes;
}

function ignoreRefusal(error: unknown): undefined {
  if (!(error instanceof SqlError)) throw error;
}

function ignoreMismatch(error: unknown): undefined {
  if (!(error instanceof SqlError && error.message.includes('foreign key mismatch'))) throw error;
}
