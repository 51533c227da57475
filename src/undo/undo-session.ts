import { randomInt } from 'node:crypto';
import { DatabaseConnection } from '../../packages/client/src/internal.ts';
import type { LeaderAccess } from '../admin/leader-access.ts';
import { Failure } from '../base/errors.ts';
import type { Index } from '../base/ids.ts';
import type { SqlValue } from '../changes/diff/change.ts';
import { SchemaEntry } from '../changes/diff/schema.ts';
import type { SchemaQueries } from '../changes/diff/table-definition.ts';
import type { Lineage } from '../protocol/cluster-lineage.ts';
import { nameOfText } from '../protocol/kinds.ts';
import { ClientError } from '../wire/client-error.ts';
import { isUnknownRequest } from '../wire/queries/cluster.ts';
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
interface Doubt<Result> {
  readonly result: Result;
  readonly cookieBefore: number;
  readonly cookieAfter: number;
}

/** Runs an undo on the leader. It survives leader changes, and commits at most once. */
export class UndoSession {
  readonly #leader: LeaderAccess;
  readonly #database: string;

  constructor(leader: LeaderAccess, database: string) {
    this.#leader = leader;
    this.#database = database;
  }

  /** Returns undefined if the leader does not tell. */
  async lineage(): Promise<Lineage | undefined> {
    const leader = this.#leader;
    const request = { kind: 'archiveName', format: 0n } as const;
    const response = await leader.withRetries(() =>
      leader.withConnection((connection) =>
        connection.ask(request, 'report', leader.signal).catch(unlessAnswered),
      ),
    );
    return response && JSON.parse(response.report);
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
        const sql = new LeaderSql(leader, database, this.#database);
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
    let doubt: Doubt<Result> | undefined;
    try {
      return await this.run(async (sql) => {
        if (doubt !== undefined && (await wasCommitted(sql, doubt))) return doubt.result;
        doubt = undefined;
        // COMMIT copies the temporary database under the lock, so dropped tables must free their pages.
        await sql.exec('PRAGMA temp.auto_vacuum = FULL');
        const result = await work(sql);
        if (result.commits) {
          const cookie = await sql.number('PRAGMA schema_version');
          const cookieAfter = (cookie + undoCookieStep * randomInt(1, 256)) | 0;
          await sql.exec(`PRAGMA schema_version = ${cookieAfter}`);
          doubt = { result, cookieBefore: sql.cookieAtBegin, cookieAfter };
        }
        await sql.exec(result.commits ? 'COMMIT' : 'ROLLBACK');
        return result;
      });
    } catch (error) {
      if (doubt === undefined) throw error;
      throw new Failure(
        `it is unknown whether the undo was committed (${(error as Error).message}): \`dqlited history\` lists it if it was`,
      );
    }
  }
}

/** A connection to the database on the leader. */
export class LeaderSql {
  /** The schema cookie when the last transaction took the write lock. */
  cookieAtBegin = 0;
  readonly #leader: LeaderAccess;
  readonly #connection: DatabaseConnection;
  readonly #database: string;

  constructor(leader: LeaderAccess, connection: DatabaseConnection, database: string) {
    this.#database = database;
    this.#leader = leader;
    this.#connection = connection;
  }

  readonly exec: Write = async (sql) => {
    await this.#connection.exec(sql, [], this.#leader.signal);
    if (sql === begin) this.cookieAtBegin = await this.number('PRAGMA schema_version');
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

  /** Returns an index that covers every write that a query has seen. A C server does not tell. */
  lastIndex(): Promise<Index | undefined> {
    const leader = this.#leader;
    // The response of a C server would end the connection, and with it the transaction.
    return leader.withConnection((connection) =>
      connection
        .ask({ kind: 'newestEntry', after: 0 }, 'entry', leader.signal)
        .then(({ index }) => index as Index, unlessAnswered),
    );
  }

  /**
   * Has the log archived now. Returns the last index that is archived already, or undefined if the
   * cluster has no archive or does not tell.
   */
  flushArchive(): Promise<Index | undefined> {
    const leader = this.#leader;
    const filename = nameOfText(this.#database);
    return leader.withConnection((connection) =>
      connection
        .ask({ kind: 'flushArchive', format: 0n, filename, forwarded: 0n }, 'report', leader.signal)
        .then(({ report }) => (report ? (Number(report) as Index) : undefined), unlessAnswered),
    );
  }
}

async function wasCommitted(sql: LeaderSql, doubt: Doubt<unknown>): Promise<boolean> {
  // Once this session has the write lock, the earlier one can no longer commit.
  await sql.exec(begin);
  await sql.exec('ROLLBACK');
  const follows = (earlier: number): boolean =>
    (sql.cookieAtBegin - earlier) >>> 0 < undoCookieStep;
  if (follows(doubt.cookieAfter)) return true;
  if (follows(doubt.cookieBefore)) return false;
  throw new Failure('the database was changed meanwhile');
}

/** Rethrows an error, unless the server has answered that it does not know or allow the request. */
function unlessAnswered(error: unknown): undefined {
  if (isUnknownRequest(error) || (error instanceof ClientError && error.code === 'refused')) return;
  throw error;
}
