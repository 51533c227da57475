import { randomInt } from 'node:crypto';
import { ClientError, DatabaseConnection } from '../../packages/client/src/internal.ts';
import type { LeaderAccess } from '../admin/leader-access.ts';
import { Failure } from '../base/errors.ts';
import type { SqlValue } from '../changes/diff/change.ts';
import { SchemaEntry } from '../changes/diff/schema.ts';
import type { SchemaQueries } from '../changes/diff/table-definition.ts';
import { Refusal } from './reversal.ts';
import { findings, phase } from './staged-table.ts';
import { begin, type ScriptOptions, type Skipped, type UndoScript } from './undo-script.ts';

/** The most conflicts that are described. The printed script lists all. */
const maxListedConflicts = 1000;

/** More than the schema changes that other clients can make while the leader changes. */
const cookieStep = 1024;

/** Much work precedes the wait for the write lock, so only the command's own timeout should end it. */
const lockWaitMs = 86_400_000;

const sqliteConstraint = 19;
const sqliteCorruptVtab = 267;

/** The result of an undo. */
export interface Outcome {
  /** False if conflicts prevented it. */
  readonly isPossible: boolean;
  readonly conflictCount: number;
  /** Describes the first conflicts. */
  readonly conflicts: readonly string[];
}

/** What the plan of an undo needs to know about the live database. */
export interface LiveDatabase extends Omit<ScriptOptions, 'skipsConflicts'> {
  readonly schema: readonly SchemaEntry[];
}

/**
 * A COMMIT whose outcome is unknown. The rows cannot reveal it, because other clients may change
 * them again, and a table of outcomes would stay in the user's database. The transaction therefore
 * advances the schema cookie by a large random step, which has no other effect.
 */
interface Doubt {
  readonly outcome: Outcome;
  readonly cookieBefore: number;
  readonly cookieAfter: number;
}

/** Runs an undo on the leader. It survives leader changes, and commits at most once. */
export class UndoSession {
  /** The changes that violate a constraint, as far as they are known. */
  readonly skipped: Skipped[] = [];
  readonly #leader: LeaderAccess;
  readonly #database: string;
  #doubt: Doubt | undefined;

  constructor(leader: LeaderAccess, database: string) {
    this.#leader = leader;
    this.#database = database;
  }

  /** Reads the schema and settings. It needs no write permission. */
  inspect(queries: SchemaQueries): Promise<LiveDatabase> {
    return this.#onLeader(async (connection) => {
      const query = 'SELECT type, name, tbl_name, rootpage, sql FROM sqlite_master ORDER BY rowid';
      const rows = await this.#query(connection, query);
      const atan2 = "SELECT count(*) FROM pragma_function_list WHERE name = 'atan2'";
      return {
        hasMath: (await this.#number(connection, atan2)) > 0,
        schema: rows.map((row) => new SchemaEntry(row, queries)),
        checksForeignKeys: (await this.#number(connection, 'PRAGMA foreign_keys')) === 1,
      };
    });
  }

  /**
   * Runs the script, and commits it unless conflicts prevent that.
   * @param ending ROLLBACK only finds the conflicts
   * @throws Failure if it remains unknown whether the transaction was committed
   */
  async run(script: UndoScript, ending: 'COMMIT' | 'ROLLBACK'): Promise<Outcome> {
    try {
      return await this.#onLeader(async (connection) => {
        await this.#exec(connection, `PRAGMA busy_timeout = ${lockWaitMs}`);
        return (await this.#settle(connection)) ?? this.#attempt(connection, script, ending);
      });
    } catch (error) {
      if (this.#doubt === undefined) throw explained(error);
      throw new Failure(
        `it is unknown whether the undo was committed (${(error as Error).message}): \`dqlited history\` lists it if it was`,
      );
    }
  }

  /** Returns the outcome of an earlier attempt if that was committed. */
  async #settle(connection: DatabaseConnection): Promise<Outcome | undefined> {
    if (this.#doubt === undefined) return undefined;
    const { cookieAfter, cookieBefore, outcome } = this.#doubt;
    // Once this session has the write lock, the earlier one can no longer commit.
    await this.#exec(connection, begin);
    const cookie = await this.#number(connection, 'PRAGMA schema_version');
    await this.#exec(connection, 'ROLLBACK');
    const follows = (earlier: number): boolean => (cookie - earlier) >>> 0 < cookieStep;
    if (follows(cookieAfter)) return outcome;
    if (!follows(cookieBefore)) throw new Failure('the database was changed meanwhile');
    this.#doubt = undefined;
    return undefined;
  }

  async #attempt(
    connection: DatabaseConnection,
    script: UndoScript,
    ending: 'COMMIT' | 'ROLLBACK',
  ): Promise<Outcome> {
    const write = (sql: string | Buffer): Promise<void> => this.#exec(connection, sql);
    await script.stage(write);
    for (let unsent: readonly Skipped[] = this.skipped; ; ) {
      await script.skip(write, unsent);
      let cookieBefore = 0;
      for (const sql of script.transaction) {
        await write(sql);
        if (sql === begin) {
          cookieBefore = await this.#number(connection, 'PRAGMA schema_version');
        }
      }
      // A row that fails in one phase can cause false alarms in the next.
      const earliest = `SELECT min(phase) FROM ${findings} WHERE phase > ${phase.beforeWrite}`;
      const query = `SELECT id, reason FROM ${findings} WHERE phase = (${earliest})`;
      const fatal = script.skipsConflicts ? await this.#query(connection, query) : [];
      if (fatal.length === 0) return this.#end(connection, script, ending, cookieBefore);
      await write('ROLLBACK');
      unsent = fatal.map(([id, reason]) => ({ id: id as bigint, reason: String(reason) }));
      for (const change of unsent) this.skipped.push(change);
    }
  }

  async #end(
    connection: DatabaseConnection,
    script: UndoScript,
    ending: 'COMMIT' | 'ROLLBACK',
    cookieBefore: number,
  ): Promise<Outcome> {
    const outcome = await this.#outcome(connection, script);
    if (!outcome.isPossible || ending === 'ROLLBACK') {
      await this.#exec(connection, 'ROLLBACK');
      return outcome;
    }
    const cookie = await this.#number(connection, 'PRAGMA schema_version');
    const cookieAfter = (cookie + cookieStep * randomInt(1, 256)) | 0;
    await this.#exec(connection, `PRAGMA schema_version = ${cookieAfter}`);
    this.#doubt = { outcome, cookieBefore, cookieAfter };
    await this.#exec(connection, 'COMMIT');
    return outcome;
  }

  async #outcome(connection: DatabaseConnection, script: UndoScript): Promise<Outcome> {
    const conflictCount = await this.#number(connection, `SELECT count(id) FROM ${findings}`);
    const conflicts: string[] = [];
    for (const query of conflictCount > 0 ? script.conflicts : []) {
      const limit = maxListedConflicts - conflicts.length;
      conflicts.push(...(await this.#query(connection, `${query} LIMIT ${limit}`)).map(String));
    }
    return { isPossible: script.skipsConflicts || conflictCount === 0, conflictCount, conflicts };
  }

  #onLeader<T>(work: (connection: DatabaseConnection) => Promise<T>): Promise<T> {
    const leader = this.#leader;
    return leader.withRetries(() =>
      leader.withConnection(async (connection) =>
        work(await DatabaseConnection.open(connection, this.#database, leader.signal)),
      ),
    );
  }

  async #exec(connection: DatabaseConnection, sql: string | Buffer): Promise<void> {
    await connection.exec(sql, [], this.#leader.signal);
  }

  async #number(connection: DatabaseConnection, sql: string): Promise<number> {
    return Number((await this.#query(connection, sql))[0]?.[0]);
  }

  async #query(connection: DatabaseConnection, sql: string): Promise<SqlValue[][]> {
    const all: SqlValue[][] = [];
    for await (const { rows } of connection.query(sql, [], this.#leader.signal)) {
      for (const row of rows) all.push(row.map((one) => (one.type === 'null' ? null : one.value)));
    }
    return all;
  }
}

/** Rewords the errors by which SQLite shows that the commit cannot be reversed. */
function explained(error: unknown): unknown {
  if (!(error instanceof ClientError)) return error;
  if (error.wire === sqliteCorruptVtab) {
    return new Refusal(`a full-text index does not match its content (${error.message})`);
  }
  const isConstraint = ((error.wire ?? 0) & 0xff) === sqliteConstraint;
  return isConstraint ? new Refusal(error.message.replace('CHECK constraint failed: ', '')) : error;
}
