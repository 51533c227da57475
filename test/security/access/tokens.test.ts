// Plan: long

import { createHmac } from 'node:crypto';
import { rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { hashPassword } from '../../../src/security/access/password-hash.ts';
import { readTokenKeys } from '../../../src/security/access/token-keys.ts';
import { allRoutes } from '../../support/all-routes.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, errorLines, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { execute, statement } from '../../support/libsql.ts';
import { replaceFile } from '../../support/replace-file.ts';
import { inSeconds, TokenSigner, unsignedToken } from '../../support/tokens.ts';
import { until } from '../../support/until.ts';
import { ask, HranaSocket } from '../../support/web-client.ts';
import { StoppableClock } from '../stoppable-clock.ts';

t.setTimeout(600_000);

const directory = await temporaryDirectory(t);
const signer = new TokenSigner();
const keyFile = join(directory, 'keys.pub');
const flags = [
  ...signer.flagsWith(keyFile),
  '--insecure',
  '--jwt-audience',
  'db,https://db.example.com',
];
const clock = new StoppableClock();
const { preload } = clock;
const leader = await startDaemon({ directory: await temporaryDirectory(t), flags, preload });
t.teardown(() => leader.kill());
const follower = await startDaemon({
  preload,
  directory: await temporaryDirectory(t),
  id: 2,
  flags: [...flags, '--join', leader.address],
});
t.teardown(() => follower.kill());

const full = signer.token();
const sql = (token: string | undefined, database: string, body: string, server = leader) =>
  ask(`http://${server.address}/db/${database}`, { token, body });
for (const database of ['app', 'default', 'other']) {
  await sql(full, database, "CREATE TABLE t (v); INSERT INTO t VALUES ('a secret row')");
}

t.test('the metrics name only the databases that the client may read', async (t) => {
  const namedFor = async (token: string | undefined) => {
    const { body, status } = await ask(`http://${leader.address}/metrics`, { token });
    t.match([status, body], [200, /^dqlited_databases 3$/m]);
    return [...new Set(body.match(/(?<=database=")\w+/g))].sort();
  };
  t.strictSame(await namedFor(undefined), []);
  t.strictSame(await namedFor(new TokenSigner().token()), [], 'a forged token');
  t.strictSame(await namedFor(signer.token({ p: { ro: { ns: ['other'] } } })), ['other']);
  t.strictSame(await namedFor(full), ['app', 'default', 'other']);
});

t.test('every route answers each kind of token as it should', async (t) => {
  const only = (right: string, ...ns: string[]) => signer.token({ p: { [right]: { ns } } });
  const tokens = {
    none: undefined,
    expired: signer.token({ exp: inSeconds(-5) }),
    forged: new TokenSigner().token(),
    other: only('rw', 'other'),
    reader: only('ro', 'app', 'default'),
    writer: only('rw', 'app', 'default'),
  };
  /** Returns a request body that runs a statement, or undefined if the route takes none. */
  const bodyFor = (method: string, path: string, text: string) => {
    const stmt = statement(text);
    if (path.endsWith('/pipeline')) return { requests: [execute(text), { type: 'close' }] };
    if (/\/(batch|cursor)$/.test(path)) return { batch: { steps: [{ stmt }] } };
    if (path.endsWith('/execute')) return { stmt };
    return method === 'POST' && /^\/(db\/)?(:database)?$/.test(path) ? text : undefined;
  };
  const isOpen =
    /^\/(livez|readyz|metrics)$|\/(health|version|info|export\/1|sync\/.*|ReplicationLog\/:call)$|admission/;
  let written = 0;
  for (const server of [follower, leader]) {
    for (const { method, path, needs } of allRoutes()) {
      const url = `http://${server.address}${path.replace(/:database|:name(?=\/file)/, 'app').replace(/:\w+/g, '2')}`;
      const headers = { 'x-namespace': 'default' };
      const runsSql = bodyFor(method, path, '') !== undefined;
      const outcome = async (token: string | undefined): Promise<string> => {
        const send = (text: string) =>
          // The stream of pages never ends.
          ask(url, {
            method: path.endsWith('/pages') ? 'HEAD' : method,
            token,
            headers,
            body: bodyFor(method, path, text),
          });
        const { body, status } = await send('SELECT v FROM t LIMIT 1');
        if (status === 401 || status === 403) return String(status);
        if (!body.includes('a secret row'))
          return token === tokens.other && /"(app|default)"/.test(body) ? 'names' : 'no data';
        if (!runsSql) return 'reads';
        const write = await send('INSERT INTO t VALUES (1)');
        if (/SQLITE_READONLY/.test(write.body)) return 'reads';
        written++;
        return 'writes';
      };
      const got: string[] = [];
      for (const token of Object.values(tokens)) got.push(await outcome(token));
      let wanted = /401,401,401,no data,no data,no data/;
      if (needs === 'nothing' && method === 'POST') wanted = /^(403|no data)(,\1){5}$/;
      else if (isOpen.test(path)) wanted = /^(no data|names)(,(no data|names)){5}$/;
      else if (runsSql) wanted = /401,401,401,403,reads,writes/;
      else if (/\/(live|changes|pages)$/.test(path)) wanted = /401,401,401,403,no data,no data/;
      else if (method === 'GET' && /\/(dump|file)$/.test(path))
        wanted = /401,401,401,403,reads,reads/;
      else if (`${method} ${path}` === 'DELETE /api/statements')
        wanted = /401,401,401,no data,403,no data/;
      else if (/^\/api\/(explain|statements)$/.test(path))
        wanted = /401,401,401,no data,no data,no data/;
      else if (method !== 'GET' || /log|settings|stats|usage/.test(path))
        wanted = /401,401,401,403,403,403/;
      t.match(got.join(), wanted, `${method} ${path}`);
    }
    const got: string[] = [];
    for (const token of Object.values(tokens)) {
      const client = await HranaSocket.open(`ws://${server.address}/app`);
      const responses = await Promise.all([
        client.hello(token),
        client.request({ type: 'open_stream', stream_id: 1 }),
        client.value('SELECT v FROM t LIMIT 1'),
        client.value('INSERT INTO t VALUES (1)'),
      ]);
      got.push(responses[0].code ?? `${responses[2]}: ${responses[3] ?? 'written'}`);
      client.socket.close();
    }
    written++;
    t.strictSame(
      got,
      [
        ...Array(3).fill('LOGIN_NEEDED'),
        'SQLITE_AUTH',
        'a secret row: SQLITE_READONLY',
        'a secret row: written',
      ],
      'WebSocket',
    );
  }
  let rows = 0;
  for (const database of ['app', 'default']) {
    rows += JSON.parse((await sql(full, database, 'SELECT count(*) - 1 AS n FROM t')).body)[0].n;
  }
  t.equal(rows, written, 'only the token that may write has written');
  t.strictSame([leader, follower].flatMap(errorLines), []);
});

t.test(
  "claims mean what they mean to libSQL's server, and a doubtful token is refused",
  async (t) => {
    const hmac = unsignedToken('HS256', { a: 'rw' });
    const [head, , signature] = signer.token({ a: 'ro' }).split('.');
    const cases: [string | object, string][] = [
      [{}, '200 200 200'],
      [{ a: 'ro' }, '200 403 200'],
      [{ id: 'app' }, '200 200 403'],
      [{ id: 'app', a: 'ro', exp: inSeconds(3600) }, '200 403 403'],
      [{ id: '*' }, '403 403 403'],
      [{ a: 'rw', p: { roa: { ns: ['app'] }, rwa: { ns: ['other'] } } }, '200 403 200'],
      [{ p: { ro: { ns: ['app'] }, ddl: { ns: ['app'] } } }, '200 200 403'],
      [{ p: {} }, '403 403 403'],
      // libSQL's server serializes a token's claims like this, with null for each claim that is not
      // set.
      [{ id: null, a: 'ro', p: null, exp: null, iat: null, sub: null }, '200 403 200'],
      [{ p: { ro: null, rw: { ns: ['app'], tags: null }, ddl: null }, nbf: null }, '200 200 403'],
      [{ iat: inSeconds(3) }, '200 200 200'],
      [{ iat: 'yesterday', iss: 7, sub: 7, aud: null, exp: inSeconds(3600) + 0.5 }, '200 200 200'],
      [{ aud: 'https://db.example.com' }, '200 200 200'],
      [{ aud: ['photos', 'db'], a: 'ro' }, '200 403 200'],
      [{ p: { rw: { tags: ['app'] } } }, '403 403 403'],
      ...[
        { a: 'read' },
        { id: 7 },
        { p: [] },
        { p: { ro: { ns: 'app' } } },
        { exp: 'never' },
        { exp: 0 },
        { a: 'read', p: { rw: { ns: ['app'] } } },
        { p: { rw: { ns: ['app'], tags: 'app' } } },
        ...['photos', 'DB', '', [], ['db', 7], { db: true }].map((aud) => ({ aud })),
        ['no', 'object'],
        { nbf: inSeconds(3600) },
        { iat: inSeconds(3600) },
        { iat: Date.now() },
        { sub: ['bob'] },
      ].map((claims): [object, string] => [claims, '401 401 401']),
      [`${unsignedToken('none', { a: 'rw' })}.`, '401 401 401'],
      [
        `${hmac}.${createHmac('sha256', signer.pem).update(hmac).digest('base64url')}`,
        '401 401 401',
      ],
      [`${head}.${full.split('.')[1]}.${signature}`, '401 401 401'],
      ['a.b.c', '401 401 401'],
    ];
    for (const [claims, wanted] of cases) {
      const token = typeof claims === 'string' ? claims : signer.token(claims);
      const responses = [
        await sql(token, 'app', 'SELECT 1', follower),
        await sql(token, 'app', 'UPDATE t SET v = v', follower),
        await sql(token, 'other', 'SELECT 1', follower),
      ];
      t.equal(responses.map(({ status }) => status).join(' '), wanted, JSON.stringify(claims));
    }
  },
);

t.test('two tokens with one name share neither a session nor a stream', async (t) => {
  const [writer, reader] = ['rw', 'ro'].map((a) => signer.token({ a, sub: 'same' }));
  for (const server of [leader, follower]) {
    t.match(await sql(writer, 'app', 'UPDATE t SET v = v', server), { status: 200 });
    t.match(await sql(reader, 'app', 'UPDATE t SET v = v', server), { status: 403 });
    for (const first of ['BEGIN', 'PRAGMA foreign_keys = OFF']) {
      const url = `http://${server.address}/app/v3/pipeline`;
      const { baton } = JSON.parse(
        (await ask(url, { token: writer, body: { requests: [execute(first)] } })).body,
      );
      for (const { address } of [leader, follower]) {
        const body = { baton, requests: [execute('DELETE FROM t')] };
        t.match(await ask(`http://${address}/app/v3/pipeline`, { token: reader, body }), {
          body: /STREAM_EXPIRED/,
        });
      }
    }
  }
});

t.test('a baton belongs to one token, even if another has the same rights', async (t) => {
  const [own, twin] = ['1', '2'].map((jti) => signer.token({ jti }));
  const send = async ({ address }: typeof leader, token: string, text: string, baton = null) => {
    const body = { baton, requests: [execute(text)] };
    return JSON.parse((await ask(`http://${address}/app/v3/pipeline`, { token, body })).body);
  };
  for (const first of ['BEGIN', 'PRAGMA foreign_keys = OFF']) {
    const { baton } = await send(leader, own, first);
    for (const server of [leader, follower]) {
      t.match(await send(server, twin, 'SELECT 1', baton), { code: 'STREAM_EXPIRED' });
    }
    t.match(await send(follower, own, 'SELECT 1', baton), { results: [{ type: 'ok' }] });
  }
});

t.test('streams end with their token, and a new hello keeps a WebSocket', async (t) => {
  const exp = inSeconds(0);
  clock.stopAt(exp * 1000 - 1);
  t.teardown(() => clock.release());
  const short = signer.token({ exp });
  const url = `ws://${follower.address}/other`;
  const [ending, renewed, weakened] = await Promise.all(
    [1, 2, 3].map(() => HranaSocket.withStream(url, short)),
  );
  const own = await connect(`dqlite://${leader.address}/other?authToken=${short}`);
  t.teardown(() => own.close());
  await own.query('SELECT 1');
  await renewed.value('PRAGMA recursive_triggers = ON');
  await renewed.hello(full);
  await weakened.value('BEGIN');
  await weakened.hello(signer.token({ a: 'ro' }));
  t.equal(await weakened.value('DELETE FROM t'), 'TRANSACTION_LOST');
  await ending.value('BEGIN');
  await ending.value('DELETE FROM t');
  // The server checks tokens every second, so this gives it a chance to close the socket too early.
  t.equal(await Promise.race([ending.closed, pause(1100, 'open')]), 'open');
  clock.stopAt(exp * 1000);
  t.match(await ending.closed, /^1008 the token has expired/);
  t.equal(await renewed.value('UPDATE t SET v = v RETURNING v'), 'a secret row');
  t.equal(await renewed.value('PRAGMA recursive_triggers'), '1');
  await t.rejects(own.query('SELECT 1').all(), /has expired/);
  t.match(await sql(short, 'other', 'SELECT 1'), { status: 401, body: /it has expired/ });
  for (const { socket } of [renewed, weakened]) socket.close();
});

t.test('the commands make keys and tokens, and a running server changes its keys', async (t) => {
  const key = join(directory, 'new.key');
  t.match(await dqlited(['access', 'key', key]), { code: 0 });
  t.equal(statSync(key).mode & 0o777, 0o600);
  t.match(await dqlited(['access', 'key', key]), { code: 2, err: /exists/ });
  const make = (...more: string[]) => dqlited(['access', 'token', '--key', key, ...more]);
  t.match(await make('--expires', '30'), { code: 2, err: /with a unit/ });
  const many = Array.from({ length: 80 }, (_, i) => `--database=${String(i).padEnd(36, 'x')}`);
  t.match(await make(...many), { code: 0, err: /more than 4000/, out: /^ey/ });
  const token = (await make('--database', 'app', '--read-only', '--expires', '30d')).out.trim();
  const { exp, iat, p } = JSON.parse(Buffer.from(token.split('.')[1], 'base64url').toString());
  t.strictSame([Math.round((exp - iat) / 86_400), p], [30, { ro: { ns: ['app'] } }]);

  const [raw] = (await readTokenKeys([join(directory, 'new.pub')])).keys();
  const statusOf = async (one: string) => (await sql(one, 'app', 'SELECT 1')).status;
  replaceFile(keyFile, `${signer.pem}\n${raw}\n`);
  await until(
    async () => (await statusOf(token)) === 200,
    () => 'the new key counts',
  );
  const run = (text: string, ...more: string[]) =>
    dqlited(['sql', '-s', leader.address, ...more, 'app', text]);
  t.match(await run('SELECT v FROM t LIMIT 1', '--auth-token', token), {
    code: 0,
    out: /a secret row/,
  });
  t.match(await run('DELETE FROM t', '--auth-token', token), { code: 1, err: /may only read/ });
  t.match(
    await dqlited([
      'dump',
      '-s',
      leader.address,
      '--auth-token',
      token,
      'app',
      join(directory, 'app.db'),
    ]),
    { code: 0 },
  );
  t.match(await run('SELECT v FROM t'), { code: 1, err: /may not open/ });

  const open = await HranaSocket.withStream(`ws://${leader.address}/app`, full);
  replaceFile(keyFile, 'no key');
  await until(
    () => /keeping the previous ones/.test(leader.log()),
    () => leader.log(),
  );
  t.equal(await statusOf(full), 200);
  replaceFile(keyFile, String(raw));
  t.match(await open.closed, /^1008 .*its key was removed/);
  t.strictSame([await statusOf(full), await statusOf(token)], [401, 200]);
  for (const remove of [() => replaceFile(keyFile, '# none\n'), () => rmSync(keyFile)]) {
    for (const [change, status] of [
      [remove, 401],
      [() => replaceFile(keyFile, String(raw)), 200],
    ] as const) {
      change();
      process.kill(leader.processId, 'SIGHUP');
      await until(
        async () => (await statusOf(token)) === status,
        () => `the status ${status}`,
      );
    }
  }
  await t.rejects(readTokenKeys([key]), /holds a private key/);
});

t.test('with TLS, tokens work beside passwords and certificates', async (t) => {
  const authority = await TestAuthority.create(directory);
  const [server, ops] = [
    await authority.issue('server', true),
    await authority.issue('ops', false),
  ];
  const file = join(directory, 'access.yaml');
  const password = hashPassword('let me see', { cost: 5, blockSize: 8, parallelism: 1 });
  replaceFile(file, `ops: admin\nnobody: admin\nshop: { app: write, password: "${password}" }`);
  for (const more of [['--access', file], []]) {
    const { address } = await daemonFor(t, [
      ...server.flags,
      ...signer.flagsWith(join(directory, 'tls.pub')),
      ...more,
    ]);
    const { ca } = server.texts;
    const statusOf = async (options: object) =>
      (
        await ask(`https://${address}/app`, {
          ca,
          body: 'CREATE TABLE IF NOT EXISTS t (v)',
          ...options,
        })
      ).status;
    const senders = [
      {},
      { token: full },
      ops.texts,
      { ...ops.texts, token: signer.token({ a: 'ro' }) },
      { auth: 'shop:let me see' },
    ];
    const got: number[] = [];
    for (const sender of senders) got.push(await statusOf(sender));
    t.strictSame(got, [401, 200, 200, 403, more.length > 0 ? 200 : 401]);
    const foreign = { ca, body: 'SELECT 1', token: signer.token({ aud: 'photos' }) };
    t.match(await ask(`https://${address}/app`, foreign), { status: 401, body: /--jwt-audience/ });
    const own = await connect({
      servers: [address],
      database: 'app',
      tls: { ca },
      authToken: signer.token({ a: 'ro' }),
    });
    t.teardown(() => own.close());
    t.strictSame(await own.query('SELECT * FROM t'), []);
    await t.rejects(own.exec('INSERT INTO t VALUES (1)'), /may only read/);
  }
});
