// Plan: long, downloads

/** Tests what Drizzle with `@libsql/client` sees when the server has to close its WebSocket. */
import { once } from 'node:events';
import { renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import t, { type Test } from 'tap';
import { errorLines, temporaryDirectory } from '../../support/daemon.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { TokenSigner } from '../../support/tokens.ts';
import { until } from '../../support/until.ts';
import { ask, HranaSocket } from '../../support/web-client.ts';
import { nodePackages } from './tools.ts';

// The first run installs the drivers.
t.setTimeout(900_000);

const packages = nodePackages(join(import.meta.dirname, 'http'));
const options = { skip: packages.missing ?? false };
const load = (name: string) => createRequire(join(packages.command, 'package.json'))(name);
const core = options.skip ? undefined : load('drizzle-orm/sqlite-core');
const notes = core?.sqliteTable('notes', { key: core.text('key') });

const [signer, retired] = [new TokenSigner(), new TokenSigner()];
const token = signer.token();
const keyFile = join(await temporaryDirectory(t), 'jwt.pub');
writeFileSync(keyFile, signer.pem + retired.pem);
const cluster = await TestCluster.of(t, 1, [
  ...['--jwt-key-file', keyFile],
  ...['--max-message-size', '1MiB', '--max-client-memory', '4MiB', '--busy-timeout', '60000'],
]);
const server = await cluster.leader();
const post = (body: string, as = token) => ask(`http://${server.address}/app`, { token: as, body });
await post('CREATE TABLE notes (key)');

function open(t: Test, authToken = token, address = server.address) {
  const { drizzle } = load('drizzle-orm/libsql/web');
  const db = drizzle({ connection: { url: `ws://${address}/app/`, authToken } });
  t.teardown(() => db.$client.close());
  return db;
}

const insert = (db, key: string) => db.insert(notes).values({ key });
/** Resolves to `ok`, or to the driver's error message. */
const outcomeOf = (call: PromiseLike<unknown>): PromiseLike<string> =>
  call.then(
    () => 'ok',
    (error) => (error.code === undefined ? error.cause : error).message,
  );
const stored = async (prefix: string): Promise<string[]> =>
  JSON.parse((await post(`SELECT key FROM notes WHERE key LIKE '${prefix}%'`)).body)
    .map(({ key }) => key)
    .sort();

async function restartAfter(t: Test, stopped: Promise<unknown>): Promise<void> {
  t.equal(await stopped, 0);
  t.strictSame(errorLines(server.process), []);
  await cluster.start(server);
}

t.test(
  'a stopping server tells a client that never pauses which calls have not run',
  options,
  async (t) => {
    const db = open(t);
    const calls = [
      (key: string) => db.insert(notes).values([{ key }, { key }]),
      (key: string) => db.batch([insert(db, key), insert(db, key)]),
      (key: string) => db.transaction((tx) => insert(tx, key).then(() => insert(tx, key))),
    ];
    const acknowledged: string[] = [];
    const failures = [...calls, ...calls, ...calls, ...calls].map(async (call, worker) => {
      for (let i = 0; ; i++) {
        const key = `busy ${worker} ${i}`;
        const outcome = await outcomeOf(call(key));
        if (outcome !== 'ok') return outcome;
        acknowledged.push(key, key);
      }
    });
    await until(
      () => acknowledged.length > 100,
      () => 'the first writes',
    );
    const stopped = server.process.stop();
    for (const failure of await Promise.all(failures))
      t.match(failure, /1001: the server is stopping|ECONNREFUSED/);
    await restartAfter(t, stopped);
    t.strictSame(await stored('busy'), acknowledged.sort());
    t.equal(await outcomeOf(insert(db, 'again')), 'ok', 'the driver reconnects');
  },
);

t.test('a stopping server serves an open transaction, and a new WebSocket', options, async (t) => {
  // A load balancer passes the next client to a connection that it already has.
  const pooled = connect(server.process.port, '127.0.0.1');
  pooled.write(`GET /health HTTP/1.1\r\nHost: ${server.address}\r\n\r\n`);
  await once(pooled, 'data');
  const balancer = createServer((client) => pipeline(client, pooled, client, () => {}));
  await once(balancer.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void balancer.close());
  const idle = await HranaSocket.withStream(`ws://${server.address}/app`, token);

  let stopped: Promise<unknown> = Promise.resolve();
  const transaction = open(t).transaction(async (tx) => {
    await insert(tx, 'open 1');
    stopped = server.process.stop();
    await idle.closed;
    open(t, token, `127.0.0.1:${(balancer.address() as AddressInfo).port}`);
    const handshake = await once(pooled, 'data', { signal: AbortSignal.timeout(5000) });
    t.match(String(handshake), /^HTTP\/1.1 101/);
    await insert(tx, 'open 2');
  });
  t.equal(await outcomeOf(transaction), 'ok');
  await restartAfter(t, stopped);
  t.strictSame(await stored('open'), ['open 1', 'open 2']);
});

t.test('a write that is running when its token ends reports its outcome', options, async (t) => {
  const db = open(t, retired.token());
  const blocker = await open(t).$client.transaction();
  await blocker.execute('SELECT 1');
  const running = outcomeOf(insert(db, 'ending 1'));
  t.equal(await outcomeOf(db.select().from(notes).limit(1)), 'ok');
  writeFileSync(`${keyFile}.new`, signer.pem);
  renameSync(`${keyFile}.new`, keyFile);
  process.kill(server.process.processId, 'SIGHUP');
  await until(
    async () => (await post('SELECT 1', retired.token())).status === 401,
    () => 'the key is gone',
  );
  const late = outcomeOf(insert(db, 'ending 2'));
  await blocker.commit();
  t.match(await late, /key was removed|LOGIN_NEEDED/);
  // The server waits only a second for the write, which a busy machine may not manage.
  if ((await running) === 'ok') t.strictSame(await stored('ending'), ['ending 1']);
  else t.match(await running, /may or may not have happened/);
});

t.test('a client whose stored SQL has been evicted recovers at once', options, async (t) => {
  // The driver stores 100 statements of under 5000 characters each.
  const texts = Array.from({ length: 100 }, (_, i) => `SELECT ${i} -- ${'x'.repeat(4900)}`);
  const clients = Array.from({ length: 10 }, () => open(t).$client);
  for (const client of clients) await outcomeOf(client.batch(texts, 'read'));
  const outcomes = (): Promise<string[]> =>
    Promise.all(clients.map((client) => outcomeOf(client.execute(texts[99]))));
  t.match((await outcomes()).join(), /memory for clients is used up/);
  // A call can cross the close frame.
  await outcomes();
  t.strictSame(new Set(await outcomes()), new Set(['ok']));
});

t.test('a call reports what is wrong with the SQL that it has stored', options, async (t) => {
  t.match(await outcomeOf(open(t).$client.execute('SELECT 1\0')), /has the character \\u0000/);
});
