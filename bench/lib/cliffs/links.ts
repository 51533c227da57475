/** One way to run statements for each interface, and for the baselines. */
import { Agent } from 'node:http';
import { Agent as SecureAgent } from 'node:https';
import { connect, type TlsOptions } from '../../../src/client/index.ts';
import { Sql } from '../../../src/client/sql.ts';
import { ask } from '../../../test/support/web-client.ts';
import { load } from './packages.ts';

export interface Statement {
  readonly sql: string;
  readonly args?: readonly (string | number)[];
}

/** Runs a statement, and reads all its rows. */
export type Run = (statement: Statement) => Promise<unknown>;

/** A client of one database. */
export interface Link {
  readonly run: Run;
  /** Runs statements as one transaction, with one call. */
  batch(statements: readonly Statement[]): Promise<unknown>;
  /** Calls `work` after a plain BEGIN. Undefined if the interface has no such transactions. */
  readonly transaction?: (work: (run: Run) => Promise<void>) => Promise<void>;
  close(): unknown;
}

/** A database on one server, and what a client needs to reach it. */
export interface Target {
  readonly address: string;
  readonly database: string;
  readonly secure?: { readonly tls: TlsOptions; readonly token: string } | undefined;
}

/** Opens a link through each of dqlited's interfaces. */
export const interfaces = {
  client: clientLink,
  http: httpLink,
  libsql: (target: Target) => libsqlLink('http', target),
  websocket: (target: Target) => libsqlLink('ws', target),
} satisfies Record<string, (target: Target) => Link | Promise<Link>>;

async function clientLink({ address, database, secure }: Target): Promise<Link> {
  const options = { servers: [address], database, connections: 1, timeoutMs: 300_000 };
  const client = await connect(secure ? { ...options, tls: secure.tls } : options);
  const run: Run = async ({ sql, args }) => (await client.run(sql, args)).rows;
  return {
    run,
    batch: (statements) =>
      client.batch(statements.map(({ sql, args }) => new Sql(sql, args ?? []))),
    transaction: inPlainTransaction(run),
    close: () => client.close(),
  };
}

function httpLink(target: Target): Link {
  const { secure } = target;
  const agent = new (secure ? SecureAgent : Agent)({ keepAlive: true });
  const headers = { 'content-type': 'application/json' };
  const post = async (body: unknown): Promise<unknown> => {
    const response = await ask(urlOf('http', target), {
      agent,
      body,
      headers,
      token: secure?.token,
    });
    if (response.status !== 200) throw new Error(response.body);
    return JSON.parse(response.body);
  };
  return { run: post, batch: post, close: () => agent.destroy() };
}

function libsqlLink(scheme: string, target: Target): Link {
  const url = urlOf(scheme, target);
  const client = load('@libsql/client/web').createClient({ url, authToken: target.secure?.token });
  const bound = ({ sql, args = [] }: Statement) => ({ sql, args });
  return {
    run: (statement) => client.execute(bound(statement)),
    batch: (statements) => client.batch(statements.map(bound), 'write'),
    async transaction(work) {
      const transaction = await client.transaction('deferred');
      await work((statement) => transaction.execute(bound(statement)));
      await transaction.commit();
    },
    close: () => client.close(),
  };
}

function urlOf(scheme: string, { address, database, secure }: Target): string {
  return `${scheme}${secure ? 's' : ''}://${address}/${database}/`;
}

/** Opens a file in WAL mode with native SQLite, which compiles each distinct statement once. */
export function nativeLink(path: string): Link {
  const database = new (load('node:sqlite').DatabaseSync)(path);
  database.exec('PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL');
  const compiled = new Map<string, { all(...args: unknown[]): unknown }>();
  const runNow = ({ sql, args = [] }: Statement): unknown => {
    const statement = compiled.get(sql) ?? database.prepare(sql);
    // A statement with its values in its text does not recur.
    if (args.length > 0) compiled.set(sql, statement);
    return statement.all(...args);
  };
  return {
    run: async (statement) => runNow(statement),
    async batch(statements) {
      for (const one of [{ sql: 'BEGIN' }, ...statements, { sql: 'COMMIT' }]) runNow(one);
    },
    close: () => database.close(),
  };
}

/** Connects to PostgreSQL with `pg`, which sends each statement's text, as it does for an ORM. */
export async function postgresLink(address: string): Promise<Link & { processId: number }> {
  const client = new (load('pg').Client)(`postgres://bench@${address}/postgres`);
  await client.connect();
  const numbered = new Map<string, string>();
  const run: Run = ({ sql, args }) => {
    let count = 0;
    if (!numbered.has(sql))
      numbered.set(
        sql,
        sql.replace(/\?/g, () => `$${++count}`),
      );
    return client.query(numbered.get(sql), args);
  };
  return {
    processId: client.processID,
    run,
    batch: (statements) => inPlainTransaction(run)(() => runEach(run, statements)),
    close: () => client.end(),
  };
}

/** Runs statements one after another. */
export async function runEach(run: Run, statements: readonly Statement[]): Promise<void> {
  for (const statement of statements) await run(statement);
}

function inPlainTransaction(run: Run): NonNullable<Link['transaction']> {
  return async (work) => {
    await run({ sql: 'BEGIN' });
    await work(run);
    await run({ sql: 'COMMIT' });
  };
}
