import type { Database } from './database.ts';
import { effectsOfText } from './effects.ts';
import { inTurn } from './in-turn.ts';
import type { Queries } from './queries.ts';
import { withSqliteErrors } from './sqlite-error.ts';
import type { Parameter, Parameters } from './values.ts';

/** A statement in any of the forms that libSQL accepts. */
export type LibsqlStatement =
  | string
  | { readonly sql: string; readonly args?: Parameters | undefined }
  | readonly [sql: string, args?: Parameters | undefined];

/**
 * A row whose values are accessible both by name and by position, since column names may repeat.
 */
// biome-ignore lint/suspicious/noExplicitAny: libSQL has its own value type
export type LibsqlRow = { length: number; [column: string]: any; [position: number]: any };

/** A statement result in libSQL's format. */
export interface LibsqlResult {
  columns: string[];
  columnTypes: string[];
  rows: LibsqlRow[];
  rowsAffected: number;
  lastInsertRowid: bigint | undefined;
  // biome-ignore lint/suspicious/noExplicitAny: matches libSQL's type
  toJSON(): any;
}

/** An interactive transaction, which the caller must commit or roll back. */
export interface LibsqlTransaction {
  execute(statement: LibsqlStatement): Promise<LibsqlResult>;
  batch(statements: readonly LibsqlStatement[]): Promise<LibsqlResult[]>;
  executeMultiple(sql: string): Promise<void>;
  commit(): Promise<void>;
  rollback(): Promise<void>;
  close(): void;
  readonly closed: boolean;
}

/** The interface of the object that `createClient` in `@libsql/client` returns. */
export interface LibsqlClient {
  execute(statement: LibsqlStatement, args?: Parameters): Promise<LibsqlResult>;
  batch(statements: readonly LibsqlStatement[], mode?: string): Promise<LibsqlResult[]>;
  migrate(statements: readonly LibsqlStatement[]): Promise<LibsqlResult[]>;
  transaction(mode?: string): Promise<LibsqlTransaction>;
  executeMultiple(sql: string): Promise<void>;
  // biome-ignore lint/suspicious/noExplicitAny: matches libSQL's type
  sync(): Promise<any>;
  reconnect(): void;
  close(): void;
  readonly closed: boolean;
  readonly protocol: string;
}

/** Creates a client for libraries that expect `@libsql/client`, such as Drizzle. */
export function libsqlClient(database: Database): LibsqlClient {
  let closed = false;
  return {
    protocol: 'dqlite',
    get closed() {
      return closed;
    },
    execute: (statement, args) =>
      execute(database, typeof statement === 'string' ? [statement, args] : statement),
    batch: async (statements, mode) =>
      database.transaction((tx) => executeAll(tx, statements), {
        // A batch that may write takes the lock first, so that it cannot conflict halfway.
        mode: mode !== 'write' && statements.every(onlyReads) ? 'deferred' : 'immediate',
        readOnly: mode === 'read',
      }),
    // Migrations rebuild tables, so foreign key enforcement is disabled while they run.
    migrate: (statements) =>
      database.session(async (session) => {
        await session.exec('PRAGMA foreign_keys = OFF');
        await session.exec('BEGIN EXCLUSIVE');
        const results = await executeAll(session, statements);
        await session.exec('COMMIT');
        return results;
      }),
    transaction: (mode) => begin(database, mode === 'read'),
    executeMultiple: async (sql) => void (await withSqliteErrors(database.exec(sql))),
    sync: async () => undefined,
    reconnect: () => {},
    close: () => {
      closed = true;
      database.close();
    },
  };
}

/** A sentinel error, thrown inside a transaction's callback to make the transaction roll back. */
const rolledBack = new Error('rolled back');

/** Resolves once the transaction has begun. */
function begin(database: Database, readOnly: boolean): Promise<LibsqlTransaction> {
  return new Promise((begun, failed) => {
    const ended: Promise<void> = database.transaction(
      async (tx) => {
        const isCommitted = await new Promise<boolean>((end) =>
          begun(endedBy(tx, end, () => ended)),
        );
        if (!isCommitted) throw rolledBack;
      },
      // The client cannot retry this transaction, because the caller sends its queries one by one
      // and there is no callback to rerun.
      { readOnly, repeat: false },
    );
    ended.catch(failed);
  });
}

function endedBy(
  queries: Queries,
  end: (isCommitted: boolean) => void,
  ended: () => Promise<void>,
): LibsqlTransaction {
  let closed = false;
  const close = (isCommitted: boolean): Promise<void> => {
    closed = true;
    end(isCommitted);
    return ended();
  };
  return {
    get closed() {
      return closed;
    },
    execute: (statement) => inTurn(queries, () => execute(queries, statement)),
    batch: (statements) => inTurn(queries, () => executeAll(queries, statements)),
    executeMultiple: async (sql) =>
      void (await inTurn(queries, () => withSqliteErrors(queries.exec(sql)))),
    commit: () => inTurn(queries, () => close(true)),
    // Ignore errors: Drizzle also calls `rollback` after a failed `commit`, and a second error
    // would mask the first.
    rollback: () => close(false).catch(() => {}),
    close: () => end(false),
  };
}

async function executeAll(
  queries: Queries,
  statements: readonly LibsqlStatement[],
): Promise<LibsqlResult[]> {
  const results: LibsqlResult[] = [];
  for (const statement of statements) results.push(await execute(queries, statement));
  return results;
}

async function execute(queries: Queries, statement: LibsqlStatement): Promise<LibsqlResult> {
  const { sql, args } = partsOf(statement);
  const { columns, lastInsertId, rowsAffected, values } = await withSqliteErrors(
    queries.run(sql, args),
  );
  const result = {
    columns: [...columns],
    columnTypes: columns.map(() => ''),
    rows: values.map((row) => rowOf(columns, row)),
    rowsAffected,
    lastInsertRowid: lastInsertId === undefined ? undefined : BigInt(lastInsertId),
  };
  const toJSON = () => ({ ...result, rows: values, lastInsertRowid: lastInsertId?.toString() });
  // Make `toJSON` non-enumerable, so that it does not affect programs that compare results by deep
  // equality.
  return Object.defineProperty(result, 'toJSON', { value: toJSON }) as LibsqlResult;
}

function onlyReads(statement: LibsqlStatement): boolean {
  return effectsOfText(partsOf(statement).sql).every((effects) => effects.onlyReads);
}

function partsOf(statement: LibsqlStatement): { sql: string; args: Parameters } {
  if (typeof statement === 'string') return { sql: statement, args: [] };
  const { sql, args = [] } =
    'sql' in statement ? statement : { sql: statement[0], args: statement[1] };
  return { sql, args };
}

/**
 * Builds a row. The positional properties are non-enumerable, so a copy of the row has only the
 * named ones.
 */
function rowOf(columns: readonly string[], values: readonly Parameter[]): LibsqlRow {
  const row = Object.defineProperty({}, 'length', { value: values.length });
  for (const [i, value] of values.entries()) {
    Object.defineProperty(row, i, { value });
    const name = columns[i] ?? '';
    if (!Object.hasOwn(row, name)) Object.defineProperty(row, name, { value, enumerable: true });
  }
  return row as LibsqlRow;
}
