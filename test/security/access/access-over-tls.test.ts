// Plan: long, both-nodes

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { shellProgram } from '../../suites/interop/tools.ts';
import {
  accessFile,
  isRefusal,
  type Role,
  readers,
  roles,
  rows,
} from '../../support/access-table.ts';
import { TestAuthority, type TestCertificate } from '../../support/certificates.ts';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import { replaceFile } from '../../support/replace-file.ts';
import { failureOf } from '../../support/sql-connection.ts';
import { until } from '../../support/until.ts';
import { frame, handshake, request, text, uint64, WireConnection } from '../../support/wire.ts';

const execute = promisify(execFile);
/** How long to wait for a response. */
const responseMs = 20_000;

t.setTimeout(300_000);

const directory = await temporaryDirectory(t);
const authority = await TestAuthority.create(directory);
const names = Object.keys(roles) as Role[];
const certificates = Object.fromEntries(
  await Promise.all(
    names.map(async (name) => [name, await authority.issue(name, name === 'server')]),
  ),
) as Record<Role, TestCertificate>;
const file = join(directory, 'access.yaml');
replaceFile(file, accessFile);
const daemon = await daemonFor(t, [...certificates.server.flags, '--access', file]);

const databaseAs = (role: Role, database: string) =>
  connect({ servers: [daemon.address], database, tls: certificates[role].texts });

for (const name of ['shop', 'payroll']) {
  const database = await databaseAs('admin', name);
  await database.exec('CREATE TABLE t(x)');
  await database.exec('INSERT INTO t VALUES (1)');
  database.close();
}

/** Returns the first response, or `closed` if the server closed the connection without one. */
async function responseOf(connection: WireConnection): Promise<string> {
  const received = await connection.receive(responseMs);
  if (received.kind !== 'message') return received.kind;
  const [type, schema] = received.bytes.subarray(4);
  // A response to a script (type 6, schema 129) can also carry a failure, which comes after an
  // 8-byte field with the length of the SQL that ran.
  const isScript = type === 6 && schema === 129;
  if (type !== 0 && !isScript) return 'done';
  const { code, message } = failureOf(received.bytes.subarray(isScript ? 16 : 8));
  return `failure ${code} ${message}`;
}

t.test('over TLS, each kind of request is refused to those who may not send it', async (t) => {
  for (const [name, { allowed, first, send }] of Object.entries(rows)) {
    for (const role of names) {
      const connection = await WireConnection.secure(daemon.port, {
        ...certificates[role].texts,
        servername: 'dqlited',
      });
      connection.send(handshake);
      if (first !== true && readers.includes(role)) {
        for (const before of [request.open('shop'), request.prepare('SELECT * FROM t')]) {
          connection.send(before);
          await responseOf(connection);
        }
      }
      connection.send(send);
      const response = await responseOf(connection);
      t.equal(!isRefusal(response), allowed.includes(role), `${role}: ${name}: ${response}`);
      connection.destroy();
    }
  }
});

t.test('our client shows the refusals', async (t) => {
  const grafana = await databaseAs('grafana', 'shop');
  t.ok((await grafana.query('SELECT * FROM t').all()).length > 0);
  await t.rejects(grafana.exec('DELETE FROM t'), { message: 'grafana may only read "shop"' });
  grafana.close();
  await t.rejects(
    databaseAs('grafana', 'payroll').then((database) => database.query('SELECT 1').all()),
    { message: 'grafana may not open "payroll"' },
  );
});

const shell = shellProgram();
t.test('the dqlite shell shows the refusals', { skip: shell.missing ?? false }, async (t) => {
  const run = async (role: Role, database: string, sql: string): Promise<string> => {
    const { cert, key } = certificates[role].files;
    const args = ['--cert', cert, '--key', key, '-s', daemon.address, database, sql];
    const ended = execute('dqlite', args, { timeout: 60_000 });
    return ended.then(
      ({ stdout }) => stdout,
      ({ stderr, stdout }) => stdout + stderr,
    );
  };
  t.match(await run('shop', 'shop', 'INSERT INTO t VALUES (5)'), /^\s*$/);
  t.match(await run('grafana', 'shop', 'SELECT max(x) FROM t'), /^\d+$/m);
  t.match(await run('grafana', 'shop', 'DELETE FROM t'), /grafana may only read "shop"/);
  t.match(await run('grafana', 'payroll', 'SELECT 1'), /grafana may not open "payroll"/);
  t.match(
    await run('shop', 'shop', `.remove ${daemon.address}`),
    /shop may not change the cluster/,
  );
});

t.test('a server that has lost its role is disconnected', async (t) => {
  const member = await authority.issue('member', true);
  replaceFile(file, `${accessFile}member: server`);
  const changed = (list: string) => () =>
    new RegExp(`"audit":"access changed".*"${list}":\\["member"\\]`).test(daemon.log());
  await until(changed('added'), daemon.log);
  const wire = async ({ texts }: TestCertificate) => {
    const options = { ...texts, servername: 'dqlited' };
    const connection = await WireConnection.secure(daemon.port, options);
    connection.send(handshake);
    return connection;
  };
  const admin = await wire(certificates.admin);
  const address = '127.0.0.1:1';
  admin.send(request.add(77, address));
  t.equal(await responseOf(admin), 'done');

  const connection = await wire(member);
  connection.send(frame(11, Buffer.concat([uint64(77), text(address)])));
  await until(() => /"audit":"connected","name":"member"/.test(daemon.log()), daemon.log);
  replaceFile(file, accessFile);

  t.equal((await connection.receive(responseMs)).kind, 'closed');
  t.ok(changed('removed')(), 'not before the file has changed');
});
