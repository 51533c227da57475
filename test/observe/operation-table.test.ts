// Plan: long

import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect } from 'node:tls';
import t from 'tap';
import { askRemoteServer } from '../../src/cli/remote-server.ts';
import { askControl } from '../../src/observe/control.ts';
import { operationTable } from '../../src/observe/operations.ts';
import { accessFile } from '../support/access-table.ts';
import { dqlited } from '../support/command-line.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';

const timeout = 30_000;

/**
 * Returns an example of each operation: its HTTP request and permission as clients know them, a
 * pattern for its result, and its arguments. `json` is the pattern for the response, if it differs.
 */
function examples(authority) {
  const list = { length: Number };
  const example = (route, needs, result, more = {}) => ({ route, needs, result, ...more });
  return {
    status: example('GET /api/status', 'login', { id: BigInt }, { json: { databases: ['shop'] } }),
    overview: example('GET /api/overview', 'login', { advice: list }),
    health: example('GET /api/health?local', 'nothing', { ready: true }, { given: [true] }),
    metrics: example('GET /metrics', 'nothing', /^# HELP /),
    invite: example(
      'POST /api/invitations',
      'admin',
      { id: Buffer, secret: Buffer },
      {
        given: [{ authority }],
        body: JSON.stringify({ authority }),
        json: { address: /^127\.0\.0\.1:\d+$/, id: String, secret: String },
      },
    ),
    load: example('GET /api/load', 'login', { residentBytes: Number }),
    history: example('GET /api/history', 'login', list),
    databases: example('GET /api/databases', 'login', [{ name: 'shop' }]),
    sessions: example('GET /api/sessions', 'login', list),
    kill: example('POST /api/sessions/9999/kill', 'admin', { ended: 'gone' }, { given: [9999] }),
    backups: example('GET /api/backups', 'login', { ranges: list }),
    backupSnapshot: example(
      'PUT /api/backups/snapshots/a',
      'admin',
      { state: 'refused' },
      {
        given: [{ id: 'a', acknowledges: false }],
      },
    ),
    statements: example(
      'GET /api/statements?database=shop&limit=1',
      'login',
      { statements: { length: 1 } },
      {
        given: [{ database: 'shop', limit: 1, sort: 'total' }],
      },
    ),
    resetStatements: example(
      'DELETE /api/statements?database=shop',
      'login',
      { unanswered: list },
      {
        given: ['shop'],
      },
    ),
    slowStatements: example('GET /api/slow-statements', 'login', list),
    log: example('GET /api/log', 'admin', list),
    settings: example('GET /api/settings', 'admin', [{ name: String }]),
    change: example(
      'PUT /api/settings/slowStatement',
      'admin',
      { problem: undefined },
      {
        given: ['slowStatement', '123'],
        body: '123',
      },
    ),
  };
}

t.test('every operation works over the control socket, HTTP and the remote call', async (t) => {
  const root = await temporaryDirectory(t);
  const [certs, access, directory] = ['certs', 'access.yaml', 'data'].map((name) =>
    join(root, name),
  );
  await dqlited(['cert', 'init', '--dir', certs, '127.0.0.1']);
  const users = ['stranger', 'shop', 'admin'];
  for (const user of users) await dqlited(['cert', 'issue', '--dir', certs, user]);
  writeFileSync(access, accessFile);
  const flags = ['--tls-dir', join(certs, '127.0.0.1'), '--access', access];
  const server = await startDaemon({ directory, flags });
  t.teardown(() => server.kill());
  const { address, port } = server;
  const sql = 'CREATE TABLE t (v); INSERT INTO t VALUES (1)';
  await dqlited(['sql', 'shop', sql, '--servers', address, '--tls-dir', join(certs, 'admin')]);

  const pem = (...path) => readFileSync(join(certs, ...path), 'utf8');
  const tls = (user) => ({
    host: '127.0.0.1',
    port,
    ca: pem('ca.crt'),
    cert: pem(user, 'tls.crt'),
    key: pem(user, 'tls.key'),
  });
  const dial = async () => connect(tls('admin'));
  const remote = (...call) => askRemoteServer(address, { dial, timeout }, ...call);
  const http = async (user, { route, body }) => {
    const [method, path] = route.split(' ');
    const sent = request({ ...tls(user), method, path, agent: false }).end(body);
    const [response] = await once(sent, 'response');
    const content = await text(response);
    const isJson = response.headers['content-type'] === 'application/json';
    return { status: response.statusCode, value: isJson ? JSON.parse(content) : content };
  };

  const all = examples({ certificate: pem('ca.crt'), key: pem('ca.key') });
  t.strictSame(Object.keys(all).sort(), Object.keys(operationTable).sort(), 'each has an example');
  const statuses = { nothing: [200, 200, 200], login: [401, 200, 200], admin: [401, 403, 200] };
  for (const [name, example] of Object.entries(all)) {
    const { given = [], needs, result, json = result } = example;
    t.match(
      await askControl(directory, name, timeout, ...given),
      result,
      `${name}: control socket`,
    );
    t.match(await remote(name, ...given), result, `${name}: remote call`);
    const responses = await Promise.all(users.map((user) => http(user, example)));
    t.match(responses.at(-1).value, json, `${name}: HTTP`);
    t.strictSame(
      responses.map(({ status }) => status),
      statuses[needs],
      `${name}: permissions`,
    );
  }

  await t.rejects(remote('change', 'slowStatement', 'soon'), { status: 400, code: 'BAD_SETTING' });
  await t.rejects(remote('statements', { limit: 0 }), { status: 400, code: 'MALFORMED' });
  await t.rejects(remote('invite', {}), { status: 400, code: 'BAD_REQUEST' });
});
