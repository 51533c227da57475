import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Test } from 'tap';
import { DatabaseConnection } from '../../../src/client/internal.ts';
import { Connection } from '../../../src/wire/connection.ts';
import { dqlited } from '../../support/command-line.ts';
import { program, temporaryDirectory } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { ask } from '../../support/web-client.ts';
import { library } from './site.ts';
import { command, type Machine, type TwoClusters } from './two-clusters.ts';

/** Makes one attempt to write. It creates whatever it needs, so that any cluster would accept it. */
export type Writer = (timeoutMs: number) => Promise<unknown>;

const sql = 'CREATE TABLE IF NOT EXISTS t (v); INSERT INTO t VALUES (1)';

const pythonLoop = `
import sqlite3, sys
for line in sys.stdin:
    try:
        database = sqlite3.connect('own.db')
        database.executescript(line)
        print('done', flush=True)
    except sqlite3.Error as error:
        print(error, flush=True)
    database.close()`;

/** Starts a writer of each kind. The name of each one's database starts with its kind. */
export async function startWriters(t: Test, site: TwoClusters): Promise<Record<string, Writer>> {
  const built = command === program ? library : join(command, '../../dist/js/client.js');
  const { connect } = await import(built);
  const { dial, ops, production, tls } = site;
  const names = production.map(({ address }) => address);
  const flags = ['--servers', names.join(), '--tls-dir', ops];
  const open = async (database: string, servers = names, timeoutMs = 30_000) => {
    const client = await connect({ database, servers, timeoutMs, tls });
    t.teardown(() => client.close());
    return client;
  };
  const [pool, sessions] = [await open('pool'), await open('session')];
  const front = await open('front', ['front:9001']);

  const run = ['run', ...flags, '--map', 'own.db=run', '--', 'python3', '-c', pythonLoop];
  const cwd = await temporaryDirectory(t);
  // Python starts on first use, because a sample of the writers may leave it out.
  const startPython = () => {
    const child = spawn(...outside(command, run), { cwd, stdio: ['pipe', 'pipe', 'ignore'] });
    t.teardown(() => child.kill() && once(child, 'exit'));
    return { child, lines: createInterface(child.stdout)[Symbol.asyncIterator]() };
  };
  let python: ReturnType<typeof startPython> | undefined;

  // A new database needs a new connection from a follower to its leader.
  let made = 0;
  const post = async ({ direct }: Machine, path: string, body: unknown, timeoutMs: number) => {
    const how = { ...tls, body, servername: 'dqlited', signal: AbortSignal.timeout(timeoutMs) };
    const response = await ask(`https://${direct}/${path}`, how as never);
    if (response.status !== 200) throw new Error(response.body);
  };
  let turns = 0;
  const inTurn = (write: (one: Machine, timeoutMs: number) => Promise<unknown>): Writer => {
    let turn = turns++;
    return (timeoutMs) => write(production[turn++ % production.length], timeoutMs);
  };

  return {
    pool: (timeoutMs) => pool.exec(sql, [], { timeoutMs }),
    session: (timeoutMs) => sessions.session((session) => session.exec(sql), { timeoutMs }),
    front: (timeoutMs) => front.session((session) => session.exec(sql), { timeoutMs }),
    connect: async (timeoutMs) => {
      const client = await open('connect', names, timeoutMs);
      await client.exec(sql).finally(() => client.close());
    },
    forwarded: inTurn((one, timeoutMs) => post(one, `forwarded${made++}`, sql, timeoutMs)),
    command: async (timeoutMs) => {
      const { code, err } = await dqlited([
        'sql',
        ...flags,
        '--timeout',
        `${timeoutMs}`,
        'command',
        sql,
      ]);
      if (code !== 0) throw new Error(err);
    },
    run: async () => {
      python ??= startPython();
      python.child.stdin.write(`${sql}\n`);
      const { value } = await python.lines.next();
      if (value !== 'done') throw new Error(value);
    },
    operation: inTurn((one, timeoutMs) =>
      post(one, `v1/namespaces/operation${made++}/create`, {}, timeoutMs),
    ),
    relayed: inTurn(async ({ direct }, timeoutMs) => {
      const signal = AbortSignal.timeout(timeoutMs);
      const connection = await Connection.open(direct, signal, dial);
      try {
        await connection.ask({ kind: 'relay', format: 0n }, 'route', signal);
        const database = await DatabaseConnection.open(connection, 'relayed', signal);
        await database.exec(sql, [], signal);
      } finally {
        connection.close();
      }
    }),
  };
}
