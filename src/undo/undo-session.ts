import { randomInt } from 'node:crypto';
import type { LeaderAccess } from '../admin/leader-access.ts';
import { LeaderLog } from '../admin/leader-log.ts';
import { errorTable, Failure } from '../base/errors.ts';
import type { Index } from '../base/ids.ts';
import type { SqlValue } from '../changes/diff/change.ts';
import { SchemaEntry } from '../changes/diff/schema.ts';
import type { SchemaQueries } from '../changes/diff/table-definition.ts';
import { DatabaseConnection } from '../client/internal.ts';
import { SqlError } from '../wire/client-error.ts';
import type { DropGuard } from './drop-guard.ts';
import { begin, type ScriptOptions } from './undo-script.ts';
import type { Write } from './upload.ts';
import { undoCookieStep } from './version-diff.ts';

/** Much work precedes the wait for the write lock, so only the command's own timeout should end it. */
const lockWaitMs = 86_400_000;

/** The live schema and settings on which the plan of an undo depends. */
export interface LiveDatabase extends Omit<ScriptOptions, 'skipsConflicts'> {
  readonly schema: readonly SchemaEntry[];
}

/**
 * A COMMIT whose outcome is unknown. The rows cannot reveal it, because other clients may change
 * them again, and a table of outcomes would stay in the user's database. The transaction therefore
 * advances the schema cookie by a large random step, which has no other effect.
 */
interface InDoubtCommit<Result> {
  readonly result: Result;
  readonly cookieBefore: number;
  readonly cookieAfter: number;
}

/** Runs an undo on the leader. It survives leader changes, and commits at most once. */
export class UndoSession {
  readonly #leader: LeaderAccess;
  readonly #database: string;
  readonly #guard: DropGuard | undefined;

  /** @param guard is consulted whenever a transaction takes the write lock */
  constructor(leader: LeaderAccess, database: string, guard?: DropGuard) {
    this.#guard = guard;
    this.#leader = leader;
    this.#database = database;
  }

  /** Reads the schema and settings. It needs no write permission. */
  inspect(queries: SchemaQueries): Promise<LiveDatabase> {
    return this.run(async (sql) => {
      const query = 'SELECT type, name, tbl_name, rootpage, sql FROM sqlite_master ORDER BY rowid';
      const atan2 = "SELECT count(*) FROM pragma_function_list WHERE name = 'atan2'";
      return {
        schema: (await sql.query(query)).map((row) => new SchemaEntry(row, queries)),
        hasMath: (await sql.number(atan2)) > 0,
        checksForeignKeys: (await sql.number('PRAGMA foreign_keys')) === 1,
      };
    });
  }

  /** Runs `work` on a new connection, and again if the leader changes. It commits nothing itself. */
  run<Result>(work: (sql: LeaderSql) => Promise<Result>): Promise<Result> {
    const leader = this.#leader;
    return leader.withRetries(() =>
      leader.withConnection(async (connection) => {
        const database = await DatabaseConnection.open(connection, this.#database, leader.signal);
        const sql = new LeaderSql(leader, database, this.#database, this.#guard);
        await sql.exec(`PRAGMA busy_timeout = ${lockWaitMs}`);
        return work(sql);
      }),
    );
  }

  /**
   * Runs `work`, and then commits or rolls back its open transaction, as its result says.
   * @throws Failure if it remains unknown whether the transaction was committed
   */
  async transact<Result extends { readonly commits: boolean }>(
    work: (sql: LeaderSql) => Promise<Result>,
  ): Promise<Result> {
    let inDoubt: InDoubtCommit<Result> | undefined;
    try {
      return await this.run(async (sql) => {
        if (inDoubt !== undefined && (await wasCommitted(sql, inDoubt))) return inDoubt.result;
        inDoubt = undefined;
        // COMMIT copies the temporary database under the lock, so dropped tables must free their pages.
        await sql.exec('PRAGMA temp.auto_vacuum = FULL');
        const result = await work(sql);
        if (result.commits) {
          const cookie = await sql.number('PRAGMA schema_version');
          const cookieAfter = (cookie + undoCookieStep * randomInt(1, 256)) | 0;
          await sql.exec(`PRAGMA schema_version = ${cookieAfter}`);
          inDoubt = { result, cookieBefore: sql.cookieAtBegin, cookieAfter };
        }
        await sql.exec(result.commits ? 'COMMIT' : 'ROLLBACK').catch((error: unknown) => {
          // A commit that exceeds a size limit stores nothing.
          if (error instanceof SqlError && error.wire === errorTable.overMaxSize.wire)
            inDoubt = undefined;
          throw error;
        });
        return result;
      });
    } catch (error) {
      if (inDoubt === undefined) throw error;
      throw new Failure(
        `it is unknown whether the undo was committed (${(error as Error).message}): \`dqlited history\` lists it if it was`,
      );
    }
  }
}

/** A connection to the database on the leader. */
export class LeaderSql extends LeaderLog {
  /** The schema cookie when the last transaction took the write lock. */
  cookieAtBegin = 0;
  readonly #leader: LeaderAccess;
  readonly #connection: DatabaseConnection;
  readonly #guard: DropGuard | undefined;
  /** Set from the BEGIN to the next statement, so that one upload serves all readers of the archive. */
  #indexAtBegin: Index | undefined;

  constructor(
    leader: LeaderAccess,
    connection: DatabaseConnection,
    database: string,
    guard: DropGuard | undefined,
  ) {
    super(leader, database);
    this.#leader = leader;
    this.#connection = connection;
    this.#guard = guard;
  }

  readonly exec: Write = async (sql) => {
    this.#indexAtBegin = undefined;
    if (sql === begin) await this.#begin();
    else await this.#connection.exec(sql, [], this.#leader.signal);
  };

  async number(sql: string): Promise<number> {
    return Number((await this.query(sql))[0]?.[0]);
  }

  async query(sql: string): Promise<SqlValue[][]> {
    const all: SqlValue[][] = [];
    for await (const { rows } of this.#connection.query(sql, [], this.#leader.signal)) {
      for (const row of rows) all.push(row.map((one) => (one.type === 'null' ? null : one.value)));
    }
    return all;
  }

  override async lastIndex(): Promise<Index | undefined> {
    return this.#indexAtBegin ?? super.lastIndex();
  }

  /** Takes the write lock, once the guard has seen everything that precedes it. */
  async #begin(): Promise<void> {
    const guard = this.#guard;
    for (; ; await this.exec('ROLLBACK')) {
      await guard?.check(this.#leader);
      await this.#connection.exec(begin, [], this.#leader.signal);
      this.cookieAtBegin = await this.number('PRAGMA schema_version');
      if (guard === undefined) return;
      this.#indexAtBegin = await super.lastIndex();
      if (await guard.checkLocked(this.#leader, this)) return;
    }
  }
}

async function wasCommitted(sql: LeaderSql, inDoubt: InDoubtCommit<unknown>): Promise<boolean> {
  // Once this session has the write lock, the earlier one can no longer commit.
  await sql.exec(begin);
  await sql.exec('ROLLBACK');
  const follows = (earlier: number): boolean =>
    (sql.cookieAtBegin - earlier) >>> 0 < undoCookieStep;
  if (follows(inDoubt.cookieAfter)) return true;
  if (follows(inDoubt.cookieBefore)) return false;
  throw new Failure('the database was changed meanwhile');
}
