import type { LeaderAccess } from '../../admin/leader-access.ts';
import { Failure, isExpected } from '../../base/errors.ts';
import { parseSize } from '../../base/quantities.ts';
import { internalHint } from '../../base/sql-hints.ts';
import { quotedText } from '../../base/sql-names.ts';
import { effectsOf } from '../../client/internal.ts';
import { maxFileBytes } from '../../protocol/database-settings.ts';
import { BusyError, SqlError } from '../../wire/client-error.ts';
import { pause, signalOf } from '../../wire/deadline.ts';
import { type NewSession, settingsOf } from '../each-database.ts';
import type { Statement } from '../sql/script-reader.ts';
import { StatementSender } from '../sql/statement-sender.ts';
import type { SqlRunner } from '../sql-runner.ts';
import type { Baseline } from './adoption.ts';
import { type Sizes, sizesOf } from './census.ts';
import type { Migration } from './migration-files.ts';
import type { MigrationFolder } from './migration-folder.ts';
import { type Plan, planOf } from './migration-plan.ts';
import {
  ambiguityOf,
  causeOfOrphans,
  checkOrphans,
  countOrphans,
  ignoreMismatch,
  parentEditsOf,
} from './orphans.ts';
import { schemaEditsOf } from './schema-edits.ts';
import {
  listObjects,
  type SchemaChange,
  type VanishedObject,
  vanishedIn,
} from './vanished-objects.ts';

export interface MigratorOptions {
  readonly folder: MigrationFolder;
  readonly baseline: Baseline;
  readonly leader: LeaderAccess;
  /** The time for one file in one database, including failovers and the wait for the lock. */
  readonly timeoutMs: number;
  /** Whether a database that does not exist is created. */
  readonly creates: boolean;
}

/** Throws if a file has left more rows without a parent than it found. */
type OrphanCheck = () => Promise<void>;

const createRecord = `CREATE TABLE IF NOT EXISTS dqlited_migrations (
  name TEXT PRIMARY KEY NOT NULL, hash TEXT NOT NULL, applied_at TEXT NOT NULL) WITHOUT ROWID`;
/** A tenant could put an endless view in the table's place. */
const readRecord = `SELECT name, hash FROM dqlited_migrations
  WHERE (SELECT type FROM sqlite_master WHERE name = 'dqlited_migrations') = 'table'`;
const countTables = (history = ''): string => `SELECT sum(name = 'dqlited_migrations'),
  sum(name NOT GLOB 'dqlited_*'), sum(name = ${quotedText(history)})
  FROM sqlite_master WHERE type = 'table' AND name NOT GLOB 'sqlite_*'`;

const busyPauseMs = 100;

/**
 * Migrates one database. Each file has its own transaction, which reads the record under the write
 * lock and adds to it. So after any interruption, and beside any other copy of the command, it is
 * safe to simply try again.
 */
export class Migrator {
  /** The file that has held the write lock longest. */
  longestLock: { readonly file: string; readonly ms: number } | undefined;
  readonly #newSession: NewSession;
  readonly #options: MigratorOptions;
  #runner!: SqlRunner;
  #sender!: StatementSender;
  #signal: AbortSignal | undefined;
  /** The file of the current attempt, and the line of the statement at which it has failed. */
  #position: { file?: string | undefined; line?: number | undefined } = {};
  /** The files that have run up to their COMMIT, and what those that matter did to the schema. */
  readonly #ran = new Map<Migration, SchemaChange | undefined>();
  #pending: readonly Migration[] = [];

  constructor(newSession: NewSession, options: MigratorOptions) {
    this.#newSession = newSession;
    this.#options = options;
  }

  /** Where the last failure happened. */
  get position(): { readonly file?: string | undefined; readonly line?: number | undefined } {
    return this.#position;
  }

  /** The files that `migrate` has applied, including those whose COMMIT went unanswered. */
  get applied(): Migration[] {
    return [...this.#ran.keys()].filter((file) => !this.#pending.includes(file));
  }

  /** The triggers and indexes that the applied files have removed unasked. */
  get vanished(): VanishedObject[] {
    return vanishedIn(
      this.applied.flatMap((file) => this.#ran.get(file) ?? []),
      this.#pending,
    );
  }

  /** Calls `use` with a function that runs queries in a new session. */
  read<T>(use: (query: (sql: string) => Promise<string[][]>) => Promise<T>): Promise<T> {
    return this.#inSession(() => use((sql) => this.#query(sql)));
  }

  isDropped(): Promise<boolean> {
    return this.#inSession(() => this.#isDropped());
  }

  /**
   * Finds the statement with which the next file outgrows `max-size` for good, which the server notices
   * only at COMMIT. This runs the file again, and rolls it back.
   */
  lineOverMaxSize(): Promise<number | undefined> {
    const [file] = this.#pending;
    return this.#inSession(async () => {
      const settings = await settingsOf(this.#runner, this.#signal);
      const maxBytes = parseSize(settings?.['max-size'] ?? '');
      if (file === undefined || maxBytes === undefined) return undefined;
      await this.#setUp(file);
      await this.#query('BEGIN EXCLUSIVE');
      const measure = (): Promise<Sizes> => sizesOf((sql) => this.#query(sql));
      const before = await measure();
      let line: number | undefined;
      for await (const statements of file.statements()) {
        for (const statement of statements) {
          await this.#run([statement]);
          const { sizeBytes, usedBytes } = await measure();
          if (sizeBytes > Math.max(maxFileBytes(maxBytes), before.sizeBytes)) return statement.line;
          const isOver = usedBytes > Math.max(maxBytes, before.usedBytes);
          line = isOver ? (line ?? statement.line) : undefined;
        }
      }
      return line;
    });
  }

  /** Finds out what is pending, and changes nothing. */
  plan(): Promise<Plan> {
    return this.#inSession(() => this.#readPlan(true));
  }

  /**
   * Carries out a plan, and returns false if the database has been dropped.
   * @param onStep called with the plan for the rest after each step
   */
  async migrate(first: Plan, onStep?: (rest: Plan) => void): Promise<boolean> {
    for (let plan = first; !isDone(plan); ) {
      this.#pending = plan.pending;
      const rest = await this.#step(plan);
      if (rest === undefined) return false;
      plan = rest;
      onStep?.(rest);
    }
    this.#pending = [];
    return true;
  }

  /**
   * Takes the first step of a plan: records the baseline, or else applies one file. If the plan is
   * out of date, this changes nothing.
   * @returns the plan for the rest, or undefined if the database has been dropped
   */
  #step(expected: Plan): Promise<Plan | undefined> {
    const file = expected.baseline.length > 0 ? undefined : expected.pending[0];
    return this.#inSession(async () => {
      const check = file && (await this.#setUp(file));
      await this.#query('BEGIN EXCLUSIVE');
      const lockedAt = performance.now();
      const plan = await this.#readPlan(expected.last !== undefined);
      const { baseline, last, pending } = plan;
      if (last === undefined && (await this.#isDropped())) return;
      if (pending[0] !== expected.pending[0] || baseline.length !== expected.baseline.length)
        return plan;
      if (file === undefined) {
        await this.#commit(baseline);
        return { last, baseline: [], pending };
      }
      await this.#apply(file, check).finally(() => {
        const ms = Math.ceil(performance.now() - lockedAt);
        if (ms > (this.longestLock?.ms ?? 0)) this.longestLock = { file: file.name, ms };
      });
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
          this.#sender = new StatementSender(this.#runner);
          this.#position = { file: file?.name };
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
        const { line } = this.#position;
        if (file !== undefined && isExpected(error))
          error.message = `${file.name}${line ? `, line ${line}` : ''}: ${error.message}${adviceOn(error)}`;
        throw error;
      }
    }
  }

  async #isDropped(): Promise<boolean> {
    return !this.#options.creates && (await settingsOf(this.#runner, this.#signal)) === undefined;
  }

  /** @param expectsRecord saves a request if it is right */
  async #readPlan(expectsRecord: boolean): Promise<Plan> {
    const { baseline, folder } = this.#options;
    const { select = '', table } = folder.history ?? {};
    let rows = expectsRecord ? await this.#query(readRecord).catch(ignoreRefusal) : undefined;
    const [[hasRecord, tables, hasHistory] = []] = rows?.length
      ? []
      : await this.#query(countTables(table));
    if (Number(hasRecord)) rows = await this.#query(readRecord);
    const hashes = new Map(rows?.map(([name = '', hash = '']) => [name, hash]));
    const history = Number(hasHistory)
      ? await this.#query(select).catch(ignoreOtherColumns)
      : undefined;
    // A tool that has run nothing yet leaves only its empty table.
    const hasTables = Number(tables) > (history?.length === 0 ? 1 : 0);
    return planOf({ hashes, hasTables, history }, folder, baseline);
  }

  /** Prepares the session for a file. Returns the check for orphans, if it needs one. */
  async #setUp(file: Migration): Promise<OrphanCheck | undefined> {
    await this.#run(file.setup);
    const edits = await parentEditsOf(file, (sql) => this.#query(sql));
    const cause = causeOfOrphans(file, edits);
    const ambiguity = ambiguityOf(edits);
    // This decides only under a leader that ignores the file's switches. See key-switches.ts.
    if (cause !== undefined) await this.#query('PRAGMA foreign_keys=off');
    else if (file.turnsKeysOn) await this.#query('PRAGMA foreign_keys=on');
    if ((cause ?? ambiguity) === undefined && !file.checksKeys) return undefined;
    const allowsOrphans =
      (await settingsOf(this.#runner, this.#signal))?.['foreign-keys'] === 'off';
    if (ambiguity !== undefined && !allowsOrphans) throw new Failure(ambiguity);
    if (allowsOrphans && !file.checksKeys) return undefined;
    // The file is not to blame for older orphans, or for a key that SQLite cannot check.
    const before = await this.#query(countOrphans).catch(ignoreMismatch);
    const remedies = [
      ...(allowsOrphans ? [] : ["change the database's setting foreign-keys to off"]),
      ...(file.checksKeys ? ['remove PRAGMA foreign_key_check'] : []),
    ];
    const wayOut = `${remedies.join(' and ')} to allow this`;
    return async () => {
      if (before) checkOrphans(before, await this.#query(countOrphans), cause, wayOut);
    };
  }

  async #apply(file: Migration, check: OrphanCheck | undefined): Promise<void> {
    // Only DROP and ALTER remove objects, but any later file may bring them back.
    const isWatched = [...this.#ran.values()].some(Boolean) || schemaEditsOf(file).length > 0;
    const before = isWatched ? await this.#query(listObjects) : undefined;
    for await (const statements of file.statements()) await this.#run(statements);
    await check?.();
    this.#ran.set(file, before && { file, before, after: await this.#query(listObjects) });
    await this.#commit([file]);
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
    for (let at = 0; at < statements.length; ) {
      try {
        const progress = await this.#sender.send(statements, at, this.#signal);
        if (progress === undefined)
          await this.#runner.query(statements[at]?.sql ?? '', () => {}, this.#signal);
        at += progress?.count ?? 1;
        if (progress?.error !== undefined) throw progress.error;
      } catch (error) {
        this.#position.line = statements[at]?.line;
        throw error;
      }
    }
  }

  #query(sql: string): Promise<string[][]> {
    return this.#runner.texts(internalHint + sql, this.#signal);
  }
}

/** Whether nothing remains to be done. */
export function isDone({ baseline, pending }: Plan): boolean {
  return baseline.length + pending.length === 0;
}

/** Another tool may have a table of the same name, as with `schema_migrations`. */
function ignoreOtherColumns(error: unknown): undefined {
  if (!(error instanceof SqlError && error.message.includes('no such column'))) throw error;
}

/** SQLite adds the schema to a missing table's name only if a foreign key or a trigger refers to it. */
function adviceOn({ message }: Error): string {
  if (!message.startsWith('no such table: main.')) return '';
  return '; if a foreign key refers to it, create it first, or put PRAGMA foreign_keys=OFF before this statement';
}

function ignoreRefusal(error: unknown): undefined {
  if (!(error instanceof SqlError)) throw error;
}
