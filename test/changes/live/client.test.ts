import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import t, { type Test } from 'tap';
import { connect, Database, SubscriptionError, sql } from '../../../src/client/index.ts';
import { hashPassword } from '../../../src/security/access/password-hash.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, program, temporaryDirectory } from '../../support/daemon.ts';
import { packageModule } from '../../support/embedded.ts';
import { outside } from '../../support/outside.ts';
import { freePort } from '../../support/server-process.ts';
import { ciOnly } from '../../support/settings.ts';
import { metricOf } from '../../support/subscriber.ts';
import { TokenSigner } from '../../support/tokens.ts';
import { until } from '../../support/until.ts';

t.setTimeout(600_000);

const server = await daemonFor(t);
const servers = [server.address];
const database = await connect({ servers, database: 'my app' });
t.teardown(() => database.close());
await database.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, v, at DATETIME, ok BOOLEAN)');

async function first<T>(items: AsyncIterable<T>): Promise<T | undefined> {
  for await (const item of items) return item;
  return undefined;
}

/**
 * Connects to a fake server that sends one of these responses on each connection, and then closes
 * it.
 */
async function scripted(t: Test, responses: readonly string[]) {
  const requests: string[] = [];
  const respond = (socket: Socket) => (bytes: Buffer) => {
    socket.end(responses[requests.length] ?? '');
    requests.push(String(bytes).split(' ')[1] ?? '');
  };
  const listener = createServer((socket) =>
    socket.on('error', () => {}).once('data', respond(socket)),
  );
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  const { port } = listener.address() as AddressInfo;
  const own = new Database({ servers: [`127.0.0.1:${port}`], database: 'app' });
  t.teardown(() => listener.close());
  t.teardown(() => own.close());
  return { own, requests };
}

t.test('live gives the values that query gives', async (t) => {
  const values = [
    ...[
      null,
      0,
      -5,
      2n ** 63n - 1n,
      -(2n ** 53n) - 1n,
      1.5,
      1e20,
      1e300,
      -1e-7,
      Infinity,
      Number.NaN,
    ],
    ...['', '12345678901234567890', 'a\\"1\\', '\u2028😀\n', true, new Date(0)],
    ...[Buffer.from([0, 255]), Buffer.alloc(0)],
  ];
  const selected = `SELECT ${values.map((_, i) => `? AS c${i}, typeof(?${i + 1})`)}`;
  await database.exec("INSERT INTO t VALUES (1, 2.0, '2026-01-02 03:04:05', 1), (2, 2, 5, NULL)");
  for (const options of [{}, { integers: 'bigint' }, { declaredTypes: true }] as const) {
    const own = await connect({ servers, database: 'my app', ...options });
    t.teardown(() => own.close());
    const statements = [
      [selected, values],
      ['SELECT *, id AS __proto__, 1 AS id FROM t WHERE id >= :least', { least: 1 }],
      [sql`SELECT v AS base64 FROM t WHERE id IN ${[1, 2]}`, undefined],
    ] as const;
    for (const [text, parameters] of statements) {
      const wanted = await own.query(text, parameters).all();
      t.strictSame(await first(own.live(text, parameters)), wanted);
    }
  }
});

t.test('a loop ends with break, return, close and its signal, and frees the server', async (t) => {
  const own = await connect({ servers, database: 'my app' });
  const ending = new AbortController();
  const [returned, closed, aborted] = [
    database.live('SELECT 1'),
    own.live('SELECT 1'),
    database.live('SELECT 1', [], { signal: ending.signal }),
  ];
  await Promise.all([returned.next(), closed.next(), aborted.next()]);
  const waiting = [returned.next(), closed.next()];
  const failure = t.rejects(aborted.next(), { code: 'aborted' });
  await returned.return();
  own.close();
  ending.abort();
  await failure;
  t.match(await Promise.all(waiting), [{ done: true }, { done: true }]);
  await until(
    async () => (await metricOf(server.address, 'dqlited_subscriptions{kind="live"}')) === 0,
    () => 'no subscription',
  );
});

t.test('an error that another server would give, too, ends the loop', async (t) => {
  const error = await first(database.live('SELECT * FROM missing')).catch((error) => error);
  t.ok(error instanceof SubscriptionError);
  t.match(error, { code: 'refused', reason: 'SQLITE_ERROR', wire: 1, message: /no such table/ });
  await t.rejects(first(database.live('DELETE FROM t')), { reason: 'NOT_A_QUERY' });
  const { own } = await scripted(t, []);
  await t.rejects(first(own.live('SELECT 1', [], { timeoutMs: 50 })), {
    code: 'noLeader',
    message: /--no-http/,
  });
});

t.test('live applies patches, and its caller may change the rows that it gets', async (t) => {
  await database.exec(`CREATE TABLE wide (id INTEGER PRIMARY KEY, v, pad);
    INSERT INTO wide SELECT value, randomblob(2), hex(randomblob(20)) FROM generate_series(1, 50)`);
  const select = 'SELECT * FROM wide ORDER BY pad';
  const results = database.live<{ v: Uint8Array }>(select);
  t.teardown(() => results.return());
  const writes = [
    'UPDATE wide SET v = 9007199254740993 WHERE id = 7',
    "UPDATE wide SET v = 2.0, pad = '' WHERE id = 8",
    'DELETE FROM wide WHERE id % 10 = 0',
    'ALTER TABLE wide ADD COLUMN more DEFAULT 1',
    'DELETE FROM wide',
  ];
  for (const write of [...writes, undefined]) {
    const { value: rows = [] } = await results.next();
    t.strictSame(rows, await database.query(select).all());
    for (const { v } of rows) if (v instanceof Uint8Array) v.fill(0);
    if (write !== undefined) await database.exec(write);
  }
});

t.test('live takes full results between patches, and repeats none after a reconnect', async (t) => {
  const ok = 'HTTP/1.1 200 OK\r\n\r\n';
  const full = (rows: string) => `{"columns":["n"],"types":[""],"rows":[${rows}]}\n`;
  const { own } = await scripted(t, [
    `${ok}${full('[1]')}{"patch":[{"from":0,"count":1},{"rows":[[2]]}]}\n{"error":{"code":"CERTIFICATE_ENDED","message":""}}\n`,
    ok + full('[1],[2]'),
    ok + full('[1],[2]') + full('[3]'),
  ]);
  const results: string[] = [];
  for await (const rows of own.live<{ n: number }>('SELECT n FROM t')) {
    results.push(rows.map(({ n }) => n).join());
    if (results.at(-1) === '3') break;
  }
  t.match(results.join(' '), /^(1 )?1,2 3$/);
});

t.test('changes gives whole commits once, and continues after the last one', async (t) => {
  const ok = 'HTTP/1.1 200 OK\r\n\r\n';
  const line = (cursor: string | undefined, ...ids: string[]) => {
    const changes = ids.map(
      (id) => `{"table":"t","op":"insert","key":{"id":${id}},"new":{"id":${id}}}`,
    );
    return `{${cursor ? `"cursor":"${cursor}",` : ''}"time":"T","changes":[${changes}]}\n`;
  };
  const { own, requests } = await scripted(t, [
    ok + line(undefined, '1'),
    `${ok}${line(undefined, '1')}${line('a', '2')}${line('b')}${line(undefined, '3')}{"cursor":"c`,
    'HTTP/1.1 404 Not Found\r\n\r\n{"code":"NOT_FOUND","message":"there is nothing at /db"}\n',
    `${ok}${line(undefined, '3')}{"error":{"code":"STOPPING","message":""}}\n`,
    ok + line(undefined, '3') + line('c', '9007199254740993'),
    'HTTP/1.1 410 Gone\r\n\r\n{"code":"CURSOR_GONE","message":"too old"}\n',
  ]);
  const commits: unknown[] = [];
  const loop = async () => {
    for await (const { changes, cursor } of own.changes<{ t: { id: number } }>({
      initial: 'rows',
    })) {
      commits.push([cursor, ...changes.map((change) => change.op === 'insert' && change.new.id)]);
    }
  };
  await t.rejects(loop(), { reason: 'CURSOR_GONE' });
  t.strictSame(commits, [
    ['a', 1, 2],
    ['c', 3, 9007199254740993n],
  ]);
  t.strictSame(
    requests.map((path) => path.replace('/db/app/changes?', '')),
    ['initial=rows', 'initial=rows', 'after=b', 'after=b', 'after=b', 'after=c'],
  );
});

t.test(
  'it works in an embedded server, and with certificates, passwords and tokens',
  ciOnly,
  async (t) => {
    const directory = await temporaryDirectory(t);
    const authority = await TestAuthority.create(directory);
    const { files, flags, texts } = await authority.issue('server', true);
    const shop = await authority.issue('shop', false);
    const signer = new TokenSigner();
    const [, keyFile = ''] = signer.flagsWith(join(directory, 'key'));
    const password = 'se:cr.ét';
    const hash = hashPassword(password, { cost: 5, blockSize: 8, parallelism: 1 });
    const access = join(directory, 'access.yaml');
    writeFileSync(
      access,
      `server: server\nshop: { app: read }\nann: { app: read, password: "${hash}" }`,
    );
    const { startServer } = await packageModule('server');
    const embedded = await startServer({
      address: `127.0.0.1:${await freePort()}`,
      dataDir: join(directory, 'data'),
      tlsCert: files.cert,
      tlsKey: files.key,
      tlsCa: files.ca,
      access,
      jwtKeyFile: keyFile,
    });
    const own = await embedded.connect('app');
    await own.exec('CREATE TABLE t (v)');
    const tls = { ca: texts.ca };
    const as = (options: object) =>
      new Database({ servers: [embedded.address], database: 'app', ...options });
    const clients = [
      own,
      as({ tls: shop.texts }),
      as({ tls, user: 'ann', password }),
      as({ tls, authToken: signer.token({ a: 'ro' }) }),
    ];
    try {
      const loops = clients.map((client) => client.live('SELECT v FROM t'));
      for (const loop of loops) t.strictSame((await loop.next()).value, []);
      await dqlited(['database', 'set', '-s', embedded.address, ...flags, 'app', 'changes', 'on']);
      const feeds = clients.map((client) => client.changes({ initial: 'rows' }));
      for (const feed of feeds) t.match((await feed.next()).value, { changes: { length: 0 } });
      await own.exec('INSERT INTO t VALUES (1)');
      for (const feed of feeds)
        t.match((await feed.next()).value, { changes: [{ new: { v: 1 } }] });
      for (const loop of loops) t.strictSame((await loop.next()).value, [{ v: 1 }]);
      await t.rejects(first(as({ tls }).live('SELECT 1')), { reason: 'LOGIN_NEEDED' });
      await t.rejects(first(as({}).live('SELECT 1')), { code: 'misuse', message: /only TLS/ });
    } finally {
      for (const client of clients) client.close();
      await embedded.stop();
    }
  },
);

/** Runs `dqlited watch`, and returns a function that waits for its next line. */
function watch(t: Test, ...args: string[]): () => Promise<string> {
  const child = spawn(...outside(program, ['watch', '-s', server.address, 'my app', ...args]));
  t.teardown(() => child.kill());
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return async () => (await lines.next()).value;
}

t.test('changes and dqlited watch read the feed of a server', async (t) => {
  await t.rejects(first(database.changes()), { reason: 'CHANGES_OFF' });
  await dqlited(['database', 'set', '-s', server.address, 'my app', 'changes', 'on']);
  const start = await first(database.changes({ heartbeats: true }));
  await database.exec(`BEGIN; CREATE TABLE big (id INTEGER PRIMARY KEY, v);
    INSERT INTO big SELECT 9007199254740992 + value, hex(zeroblob(500)) FROM generate_series(1, 1000); COMMIT`);
  await database.exec('UPDATE big SET v = 1.0 WHERE id = 9007199254740993');

  const commit = await first(database.changes({ after: start?.cursor }));
  t.equal(commit?.changes.length, 1001, 'a transaction of several lines is one commit');
  t.match(commit?.changes.slice(0, 2), [
    { op: 'create', type: 'table', name: 'big' },
    { op: 'insert', table: 'big', key: { id: 9007199254740993n } },
  ]);
  const next = watch(t, '--after', commit?.cursor ?? '', '--tables', 'big');
  t.match(await next(), /^{"cursor":.*"new":{"id":9007199254740993,"v":1.0}}\]}$/);
});

t.test('dqlited watch prints each result, and explains mistakes', async (t) => {
  const next = watch(t, 'SELECT count(*) AS n FROM t');
  t.equal(await next(), '{"rows":[{"n":2}]}');
  await database.exec('DELETE FROM t');
  t.equal(await next(), '{"rows":[{"n":0}]}');
  const mistakes = [
    [['SELECT 1'], 2, /comes before the query/],
    [['app', 'SELECT', '1'], 2, /in quotes/],
    [['app', 'SELECT 1', '--after', 'x'], 2, /only to the feed/],
    [['app', 'SELECT * FROM missing'], 1, /no such table/],
  ] as const;
  for (const [args, code, err] of mistakes) {
    t.match(await dqlited(['watch', '-s', server.address, ...args]), { code, err });
  }
});
