import { once } from 'node:events';
import { createServer, connect as dial, type Socket } from 'node:net';
import t, { type Test } from 'tap';
import { connect, type Database } from '../../src/client/index.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { freePort } from '../support/server-process.ts';
import { clientErrorOf } from './client-error.ts';

/**
 * What happens to the next COMMIT:
 * - `answer`: the server executes it, but the response is lost.
 * - `request`: it never arrives.
 * - `late`: it arrives after the client has given up on it.
 */
type Loss = 'answer' | 'request' | 'late';

let loss: Loss | undefined;
/** Runs while the client waits for a lost response. */
let meanwhile: (() => Promise<unknown>) | undefined;
let arriveLate: () => Promise<void> = async () => {};

/** Proxies a client's connection to the server. */
function pass(client: Socket, port: number): void {
  const server = dial(port, '127.0.0.1');
  let isHeld = false;
  for (const socket of [client, server]) socket.on('error', () => {});
  server.on('data', (bytes) => client.write(bytes));
  server.on('close', () => client.destroy());
  client.on('close', () => isHeld || server.destroy());
  client.on('data', (bytes) => {
    const isEnrollment = bytes.includes('DELETE FROM dqlited_outcomes');
    const lost = bytes.includes('COMMIT') && !isEnrollment ? loss : undefined;
    if (lost === undefined) return void server.write(bytes);
    loss = undefined;
    isHeld = true;
    if (lost === 'answer') server.write(bytes);
    if (lost === 'request') server.destroy();
    if (lost === 'late') {
      arriveLate = async () => {
        server.write(bytes);
        await once(server, 'data');
        server.destroy();
      };
    }
    if (meanwhile === undefined) return void client.destroy();
    server.removeAllListeners('data');
    void once(server, 'data')
      .then(meanwhile)
      .then(() => client.destroy());
  });
}

const directory = await temporaryDirectory(t);
const [port, behind] = [await freePort(), await freePort()];
const proxy = createServer((client) => pass(client, behind)).listen(port, '127.0.0.1');
t.teardown(() => proxy.close());
const flags = ['--listen', `127.0.0.1:${behind}`];
const daemon = await startDaemon({ directory, port, flags });
t.teardown(() => daemon.kill());

const database = await connect(`dqlite://127.0.0.1:${port}/app?exactlyOnce=true&timeoutMs=20000`);
t.teardown(() => database.close());
await database.exec('CREATE TABLE notes (id INTEGER PRIMARY KEY, text)');

const writes = {
  exec: (text: string) => database.exec('INSERT INTO notes (text) VALUES (?)', [text]),
  'run with RETURNING': (text: string) =>
    database.run('INSERT INTO notes (text) VALUES (?) RETURNING text', [text]),
  transaction: (text: string) =>
    database.transaction((tx) => tx.exec('INSERT INTO notes (text) VALUES (?)', [text])),
  batch: (text: string) => database.batch([`INSERT INTO notes (text) VALUES ('${text}')`]),
};

async function open(t: Test, url: string): Promise<Database> {
  const opened = await connect(url);
  t.teardown(() => opened.close());
  return opened;
}

const countOf = (text: string) =>
  database.query('SELECT count(*) FROM notes WHERE text = ?', [text]).value();

for (const [name, write] of Object.entries(writes)) {
  t.test(`${name} is executed once when its response or its request is lost`, async (t) => {
    for (const what of ['answer', 'request'] as const) {
      loss = what;
      const result = await write(`${name}, ${what}`);
      t.equal(loss, undefined);
      t.equal(await countOf(`${name}, ${what}`), 1);
      if (name !== 'batch') t.match(result, { rowsAffected: 1 });
    }
  });
}

t.test('a batch keeps its rows when the response to its COMMIT is lost', async (t) => {
  for (const what of ['answer', 'request'] as const) {
    loss = what;
    const results = await database.batch([
      `INSERT INTO notes (text) VALUES ('rows, ${what}') RETURNING text`,
      `SELECT count(*) AS n FROM notes WHERE text = 'rows, ${what}'`,
    ]);
    t.equal(loss, undefined);
    t.strictSame(results, [[{ text: `rows, ${what}` }], [{ n: 1 }]]);
    t.equal(await countOf(`rows, ${what}`), 1);
  }
});

t.test('a request that arrives after it was given up has no effect', async (t) => {
  loss = 'late';
  await writes.batch('late');
  t.equal(await countOf('late'), 1);
  await arriveLate();
  t.equal(await countOf('late'), 1);
});

t.test(
  'the first write to an empty database, and the first after a loss of the table',
  async (t) => {
    for (const what of ['answer', 'request'] as const) {
      const empty = await open(t, `dqlite://127.0.0.1:${port}/${what}?exactlyOnce=true`);
      loss = what;
      await empty.batch(['CREATE TABLE t (v)', 'INSERT INTO t VALUES (1)']);
      await empty.exec('DROP TABLE dqlited_outcomes');
      loss = what;
      await empty.exec('INSERT INTO t VALUES (2)');
      t.equal(loss, undefined);
      t.equal(await empty.query('SELECT group_concat(v) FROM t').value(), '1,2');
    }
  },
);

t.test('a write whose record is removed during the doubt is not repeated', async (t) => {
  t.teardown(() => {
    meanwhile = undefined;
  });
  const write = ['CREATE TABLE IF NOT EXISTS t (v)', 'INSERT INTO t VALUES (1)'];
  for (const before of ['nothing', 'tables', 'writes']) {
    for (const isRecreated of [false, true]) {
      const url = `dqlite://127.0.0.1:${port}/${before}-${isRecreated}`;
      const plain = await open(t, url);
      const writer = await open(t, `${url}?exactlyOnce=true`);
      const other = await open(t, `${url}?exactlyOnce=true`);
      if (before !== 'nothing') await (before === 'tables' ? plain : writer).exec(write[0]);
      meanwhile = async () => {
        await plain.exec('DROP TABLE dqlited_outcomes');
        if (isRecreated) await other.exec('CREATE TABLE another (v)');
      };
      loss = 'answer';
      t.match(await clientErrorOf(writer.batch(write)), { code: 'connection', retryable: false });
      t.equal(await plain.query('SELECT count(*) FROM t').value(), 1, url);
    }
  }
});

t.test('without exactlyOnce the write stays in doubt', async (t) => {
  const plain = await connect({ servers: [`127.0.0.1:${port}`], database: 'app' });
  t.teardown(() => plain.close());
  loss = 'answer';
  const failure = await clientErrorOf(plain.batch(["INSERT INTO notes (text) VALUES ('plain')"]));
  t.match(failure, { code: 'connection', retryable: false });
});
