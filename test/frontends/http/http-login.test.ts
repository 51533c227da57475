// Plan: long, both-nodes

import { type RequestOptions, request } from 'node:https';
import { join } from 'node:path';
import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { hashPassword } from '../../../src/security/access/password-hash.ts';
import { TestAuthority, type TestCertificate } from '../../support/certificates.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { execute } from '../../support/libsql.ts';
import { replaceFile } from '../../support/replace-file.ts';
import { failureOf } from '../../support/sql-connection.ts';
import { until } from '../../support/until.ts';
import * as wire from '../../support/wire.ts';

t.setTimeout(300_000);

const directory = await temporaryDirectory(t);
const authority = await TestAuthority.create(directory);
const server = await authority.issue('server', true);
const shop = await authority.issue('shop', false);
const quick = { cost: 5, blockSize: 8, parallelism: 1 };
const file = join(directory, 'access.yaml');
replaceFile(
  file,
  `
server: server
shop: { shop: write }
grafana: { shop: read, password: "${hashPassword('let me see', quick)}" }
zoe: { shop: read, password: "${hashPassword('zwei Wörter', quick)}" }
boss: { role: admin, password: "${hashPassword('let me do', quick)}" }
`,
);

/** A request's credentials: a user and password, a token, or a certificate. */
interface Sender {
  readonly login?: string;
  readonly token?: string;
  readonly certificate?: TestCertificate;
}

/** Sends a request, and returns the response's status and body. */
function ask(port: number, { login, token, certificate }: Sender, path: string, body?: unknown) {
  const { cert, key } = certificate?.texts ?? {};
  const options: RequestOptions = {
    host: 'localhost',
    port,
    path,
    ca: server.texts.ca,
    agent: false,
    ...(certificate && { cert, key }),
    method: body === undefined ? 'GET' : 'POST',
    headers: {
      connection: 'keep-alive',
      ...(token !== undefined && { authorization: `Bearer ${token}` }),
    },
    ...(login && { auth: login }),
  };
  return new Promise<string>((resolve, reject) => {
    const sent = request(options, async (response) => {
      let text = '';
      for await (const chunk of response) text += chunk;
      resolve(`${response.statusCode} ${text}`);
    });
    sent.on('error', reject);
    sent.end(typeof body === 'string' ? body : body && JSON.stringify(body));
  });
}

const run = (port: number, sender: Sender, sql: string) =>
  ask(port, sender, '/shop/v3/pipeline', { baton: null, requests: [execute(sql)] });

t.test('users of HTTP log in, and have their rights on every server', async (t) => {
  const flags = [...server.flags, '--access', file];
  const leader = await daemonFor(t, [...flags, '--trace', 'requests']);
  const join = ['--join', leader.address];
  const directory = await temporaryDirectory(t);
  const follower = await startDaemon({ directory, id: 2, flags: [...flags, ...join] });
  t.teardown(() => follower.kill());
  for (const { port } of [leader, follower]) {
    const dump = await ask(port, { login: 'grafana:let me see' }, '/shop/dump');
    t.match(dump, /^404 .*there is no database/, 'a reader is told that a database is missing');
  }
  for (const { port } of [leader, follower]) {
    const as = (sender: Sender, sql: string) => run(port, sender, sql);
    const payroll = { login: 'boss:let me do' };
    t.match(await ask(port, payroll, '/payroll', 'CREATE TABLE IF NOT EXISTS t(x)'), /^200/);
    t.match(await as({ certificate: shop }, 'CREATE TABLE IF NOT EXISTS t(x)'), /^200 .*"ok"/);
    t.match(await as({ login: 'grafana:let me see' }, 'SELECT 42 FROM sqlite_schema'), /"42"/);
    t.match(
      await as({ login: 'grafana:let me see' }, 'DROP TABLE t'),
      /grafana may only read \\"shop\\"/,
    );
    const plain = (path: string, sql: string) =>
      ask(port, { login: 'grafana:let me see' }, path, sql);
    t.match(await plain('/shop', 'DELETE FROM t'), /^403 .*may only read/);
    t.match(await plain('/payroll', 'SELECT 1'), /^403 .*grafana may not open/);
    t.match(await as({ token: 'boss:let%20me' }, 'SELECT 1'), /^401 .*wrong name or password/);
    for (const encoding of ['latin1', 'utf8'] as const) {
      const token = Buffer.from('zoe:zwei Wörter', encoding).toString('latin1');
      t.match(await ask(port, { token }, '/api/status'), /^200/, encoding);
    }
    const token = Buffer.from('boss:let me do').toString('base64');
    t.match(await as({ token }, 'INSERT INTO t VALUES (1)'), /^200 .*"affected_row_count":1/);
    t.match(await as({}, 'SELECT 1'), /^401 .*log in with a name and a password/);
    t.match(await as({ login: 'nobody:x' }, 'SELECT 1'), /^401 .*wrong name or password/);
    t.match(await ask(port, {}, '/livez'), /^200/, 'health needs no login');
  }

  const status = async (login: string) => ask(follower.port, { login }, '/api/status');
  t.match(await status('grafana:let me see'), /^200 .*"databases":\["shop"\]/);
  t.match(await status('boss:let me do'), /^200 .*"databases":\[[^\]]*"payroll"/);
  const member = { id: '9', address: '127.0.0.1:1' };
  const add = (login: string) => ask(follower.port, { login }, '/api/members', member);
  t.match(await add('grafana:let me see'), /^403 .*grafana may not change the cluster/);
  t.match(await add('boss:let me do'), /^200 /);

  const connectAs = (user: string, password: string) => {
    const tls = { ca: server.texts.ca };
    return connect({ servers: [follower.address], database: 'shop', tls, user, password });
  };
  const grafana = await connectAs('grafana', 'let me see');
  t.strictSame(await grafana.query('SELECT x FROM t LIMIT 1').all(), [{ x: 1 }]);
  await t.rejects(grafana.exec('DELETE FROM t'), { message: 'grafana may only read "shop"' });
  grafana.close();
  await t.rejects(connectAs('grafana', 'let me in'), { message: 'wrong name or password' });

  const seen = (login: string) => ask(leader.port, { login }, '/api/databases');
  t.match(await seen('boss:let me do'), /^200 .*"payroll"/);
  t.notMatch(await seen('grafana:let me see'), /payroll/);
  const page = await ask(leader.port, { login: 'grafana:let me see' }, '/api/status?limit=1');
  t.match(page, '"databases":["shop"],"databaseCount":1,');
  t.match(await seen('boss:let me do'), /"mayWrite":true/);
  t.match(await seen('grafana:let me see'), /^200 .*"mayWrite":false/);
  const download = (name: string) =>
    ask(follower.port, { login: 'grafana:let me see' }, `/v1/namespaces/${name}/file`);
  t.match(await download('shop'), /^200 SQLite format 3/);
  t.match(await download('payroll'), /^403 /);
  t.match(await ask(leader.port, { login: 'grafana:let me see' }, '/api/log'), /^403 /);

  const lines = (leader.log() + follower.log()).split('\n');
  t.ok(lines.some((line) => /"audit":"connected","name":"grafana","proof":"password"/.test(line)));
  t.ok(lines.some((line) => /"audit":"refused".*wrong name or password/.test(line)));
  t.ok(lines.some((line) => /"name":"grafana","proof":"server".*may only read/.test(line)));
  t.ok(lines.some((line) => /"audit":"cluster changed","name":"boss","proof":"server"/.test(line)));
  t.notOk(
    lines.some((line) => /let me|let%20me|scrypt/.test(line)),
    'no password is in the log',
  );
});

t.test('a new password in the file disconnects who knows only the old one', async (t) => {
  const own = join(await temporaryDirectory(t), 'access.yaml');
  const entry = (password: string) =>
    `boss: { role: admin, password: "${hashPassword(password, quick)}" }`;
  replaceFile(own, entry('old'));
  const daemon = await daemonFor(t, [...server.flags, '--access', own]);
  // The server may give its reason and disconnect before the last request is sent. Unlike our
  // client, a raw connection reports that reason in either order.
  const boss = await wire.WireConnection.secure(daemon.port, { ca: server.texts.ca });
  t.teardown(() => boss.destroy());
  const outcome = async (message: Buffer): Promise<string> => {
    boss.send(message);
    const response = await boss.receive(60_000);
    if (response.kind !== 'message') return response.kind;
    return response.bytes[4] === 0 ? failureOf(response.bytes.subarray(8)).message : 'done';
  };
  boss.send(wire.handshake);
  const logIn = wire.frame(1, Buffer.concat([wire.text('boss'), wire.text('old')]), 129);
  const { execSql, open } = wire.request;
  for (const message of [logIn, open('shop'), execSql('CREATE TABLE t(x)')]) {
    t.equal(await outcome(message), 'done');
  }
  replaceFile(own, entry('new'));
  await until(() => /"audit":"access changed"/.test(daemon.log()), daemon.log);
  t.match(await outcome(execSql('DROP TABLE t')), /the password of boss was changed/);
});

t.test('without an access file, HTTP over TLS needs a certificate', async (t) => {
  const { port } = await daemonFor(t, server.flags);
  t.match(await run(port, { certificate: shop }, 'SELECT 42'), /"42"/);
  t.match(await run(port, {}, 'SELECT 42'), /^401 .*use a certificate of the CA/);
  t.match(await run(port, { login: 'shop:x' }, 'SELECT 42'), /^401/);
});

t.test('users work on while somebody tries many passwords', async (t) => {
  // Raise the handshake limit above the 200 concurrent guesses, so that every guess reaches the
  // password check. On a slow machine, the default limit would close some connections first.
  const handshakes = ['--max-handshakes', '1000'];
  const { port } = await daemonFor(t, [...server.flags, '--access', file, ...handshakes]);
  const login = 'boss:let me do';
  t.match(await run(port, { login }, 'CREATE TABLE t(x)'), /^200/);
  const flood = Array.from({ length: 200 }, (_, i) =>
    run(port, { login: `boss:guess ${i}` }, 'SELECT 1'),
  );
  for (const sender of [{ login }, { certificate: shop }, { login }, { certificate: shop }]) {
    t.match(await run(port, sender, 'INSERT INTO t VALUES (1)'), /^200 .*"affected_row_count":1/);
  }
  const responses = await Promise.all(flood);
  t.ok(responses.every((response) => /^(401|429) /.test(response)));
});
