// Plan: long, may-skip "Node.js 22 and newer need no addon for these sockets"

import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { fewPages } from '../../src/replica/freed-pages.ts';
import { Cluster } from '../../src/wire/queries/cluster.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonCommand, daemonFor, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { outside } from '../support/outside.ts';
import { freePort, startServer } from '../support/server-process.ts';
import { SqlConnection } from '../support/sql-connection.ts';
import { until } from '../support/until.ts';
import { handshake, request, WireConnection } from '../support/wire.ts';

t.test(
  'INTERRUPT, or a closed connection, ends a statement that blocks the event loop',
  async (t) => {
    const daemon = await daemonFor(t);
    const endless =
      'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n) SELECT count(*) FROM n';
    const client = await WireConnection.connect(daemon.port);
    client.send(Buffer.concat([handshake, request.open('app')]));
    await client.receive();
    client.send(request.querySql(endless));
    // The query never ends, so the session has to read this INTERRUPT while SQLite is still running
    // it.
    client.send(request.interrupt());
    const response = await client.receive();
    t.equal(response.kind === 'message' && response.bytes[4], 8, 'EMPTY');
    client.send(request.querySql(endless));
    client.destroy();
    const database = await connect({ servers: [daemon.address], database: 'app', connections: 1 });
    t.teardown(() => database.close());
    t.match(await database.query('SELECT 1 AS one').all(), [{ one: 1 }]);
  },
);

t.test('the log has one line for a slow statement, without its values', async (t) => {
  const daemon = await daemonFor(t, ['--slow-statement', '1']);
  const database = await connect({ servers: [daemon.address], database: 'app', connections: 1 });
  t.teardown(() => database.close());
  // The first statement may have to wait for the new leader's first commit.
  await database.query('SELECT 1').all();
  // No fixed amount of work is slow on every machine, so run longer statements until one is.
  const sent: string[] = [];
  const lines = () =>
    daemon
      .log()
      .split('\n')
      .filter((line) => line.includes('RECURSIVE'));
  await until(
    async () => {
      const text = `WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ${100_000 * (sent.length + 1)}) SELECT count(*), 'secret', ? AS run${sent.length} /* secret */ FROM n`;
      sent.push(text);
      await database.query(text, ['secret']).all();
      return lines().length > 0;
    },
    () => 'a statement is logged as slow',
  );
  const line = JSON.parse(lines()[0] ?? '');
  t.equal(lines().filter((one) => JSON.parse(one).sql === line.sql).length, 1);
  const sql = /LIMIT \?\) SELECT count\(\*\), \?, \? AS run\d+ FROM n$/;
  t.match(line, { msg: 'slow statement', database: 'app', rows: 1, waitingMs: 0, sql });
  t.ok(line.durationMs >= 1);
  // The last statement fails with a message that quotes the value.
  const script = `CREATE TABLE t (v DEFAULT secret); INSERT INTO t SELECT 'secret' FROM (${sent.at(-1)?.replace('?', '1')});
    SELECT json_extract(v, 'secret') FROM (SELECT '1' v FROM t)`;
  await t.rejects(database.exec(script), /secret/);
  await until(
    () => daemon.log().includes('"sql":"INSERT INTO t SELECT ?'),
    () => 'the script is logged',
  );
  t.notMatch(daemon.log(), 'secret');
});

const isNode20 = process.versions.node.startsWith('20.');

t.test('a server can listen on an abstract unix socket', async (t) => {
  const directory = await temporaryDirectory(t);
  const name = `@dqlited-test-${process.pid}`;
  const daemon = await startDaemon({ directory, flags: ['--address', name] });
  t.teardown(() => daemon.kill());

  t.equal(await new Cluster([name]).leader(), name);
  const sql = 'CREATE TABLE a (v); SELECT 40 + 2 AS answer';
  t.match(await dqlited(['sql', '--servers', name, 'app', sql]), { code: 0, out: /42/ });
  t.equal((await dqlited(['dump', '--servers', name, 'app', '-'])).code, 0);
  const connecting = connect({ servers: [name], database: 'app' });
  const message = `${name}: an address that starts with @ needs Node.js 22 or newer: update Node.js, or use an address HOST:PORT`;
  if (isNode20) await t.rejects(connecting, { code: 'misuse', message });
  else (await connecting).close();

  const program = `import { connect } from 'dqlited';
    const database = await connect({ servers: ['${name}'], database: 'app' });
    console.log(await database.query('SELECT count(*) AS n FROM a').first());
    database.close();`;
  const command = outside(process.execPath, ['--input-type=module', '--eval', program]);
  const said = execFileSync(...command, { cwd: import.meta.dirname, encoding: 'utf8' });
  t.equal(said, '{ n: 0 }\n', 'the package dqlited connects on each Node.js');
});

t.test(
  'on Node.js 20 a server without the addon refuses to listen on an abstract unix socket',
  { skip: isNode20 ? false : 'Node.js 22 and newer need no addon for these sockets' },
  async (t) => {
    const directory = await temporaryDirectory(t);
    const port = await freePort();
    const command = daemonCommand({ directory, port, flags: ['--listen', '@dqlited-test'] });
    const starting = startServer({ ...command, environment: { NATIVE_AIO: 'off' } });
    const message =
      /dqlited: cannot listen on @dqlited-test: .*needs Node.js 22.* use HOST:PORT.*\n$/;
    await t.rejects(starting, { message });
  },
);

t.test('a stopping server answers the requests under way, and closes its log', async (t) => {
  const directory = await temporaryDirectory(t);
  const daemon = await startDaemon({ directory });
  const database = await connect({ servers: [daemon.address], database: 'app' });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE a (v)');
  const writes = Array.from({ length: 50 }, (_, i) =>
    database.exec('INSERT INTO a VALUES (?)', [i], { timeoutMs: 2000 }).then(
      () => true,
      () => false,
    ),
  );
  const stopped = daemon.stop();
  const acknowledged = (await Promise.all(writes)).filter(Boolean).length;

  t.equal(await stopped, 0);
  t.strictSame(
    readdirSync(directory).filter((name) => /^open-|control/.test(name)),
    [],
  );
  const again = await startDaemon({ directory, port: daemon.port });
  t.teardown(() => again.kill());
  const row = await database.query('SELECT count(*) AS c FROM a').first();
  t.ok(Number(row?.c) >= acknowledged, `${row?.c} rows, ${acknowledged} acknowledged`);
});

t.test('the timer that a mass deletion starts does not delay a shutdown', async (t) => {
  const daemon = await daemonFor(t);
  const connection = await SqlConnection.open(daemon.port, 'app');
  await connection.exec(`CREATE TABLE t AS SELECT zeroblob(${(fewPages + 100) * 4096})`);
  await connection.exec('DROP TABLE t');
  connection.close();
  await daemon.stop();
  t.match(daemon.log(), /"msg":"stopped"}\n$/, 'no warning about open resources follows');
});

t.test('a second server in the same data directory refuses to start', async (t) => {
  const directory = await temporaryDirectory(t);
  const daemon = await startDaemon({ directory });
  t.teardown(() => daemon.kill());

  await t.rejects(startDaemon({ directory }), { message: /dqlited: .*(in use|uses)[^\n]*\n$/ });
});

t.test('systemd is told that the server is ready, alive and stopping', async (t) => {
  const directory = await temporaryDirectory(t);
  const notifications = join(directory, 'notifications');
  const tools = join(directory, 'tools');
  mkdirSync(tools);
  writeFileSync(notifications, '');
  const sent = () => readFileSync(notifications, 'utf8');
  const untilNotified = (word: string) => until(() => sent().includes(word), sent);
  writeFileSync(join(tools, 'systemd-notify'), `#!/bin/sh\necho "$@" >> ${notifications}\n`, {
    mode: 0o755,
  });
  const port = await freePort();
  const program = join(import.meta.dirname, '../../bin/dqlited');
  const address = `127.0.0.1:${port}`;
  const daemon = await startServer({
    command: '/usr/bin/env',
    args: [
      `PATH=${tools}:${dirname(process.execPath)}:/usr/bin`,
      'node',
      program,
      'start',
      '--address',
      address,
      '--data-dir',
      join(directory, 'data'),
    ],
    port,
    ready: 'ready',
    environment: { NOTIFY_SOCKET: '/nowhere', WATCHDOG_USEC: '100000' },
  });
  t.teardown(() => daemon.kill());
  // Each notification is a process of its own, so they can arrive in any order.
  await untilNotified('--ready');
  await untilNotified('WATCHDOG=1');

  t.equal(await daemon.stop(), 0);
  await untilNotified('STOPPING=1');
  t.match(sent(), `--ready --status=serving on ${address}\n`);
});

t.test('after SIGHUP the server continues, and its log says what was read again', async (t) => {
  const daemon = await daemonFor(t);
  process.kill(daemon.processId, 'SIGHUP');
  await until(() => daemon.log().includes('SIGHUP: reloading the certificates'), daemon.log);

  t.equal(await new Cluster([daemon.address]).leader(), daemon.address);
});

t.test('a server continues when its stderr cannot be written', async (t) => {
  const port = await freePort();
  const directory = await temporaryDirectory(t);
  const { command, args } = daemonCommand({ port, directory });
  const onFullDisk = ['-c', 'exec "$0" "$@" 2>/dev/full', command, ...args];
  const daemon = await startServer({ command: '/bin/sh', args: onFullDisk, port, ready: 'ready' });
  t.teardown(() => daemon.kill());

  t.equal(await new Cluster([daemon.address]).leader(), daemon.address);
  t.equal(await daemon.stop(), 0);
});

t.test('when the port is in use, the error says what to do', async (t) => {
  const daemon = await daemonFor(t);
  const directory = await temporaryDirectory(t);

  const message = new RegExp(
    `cannot listen on ${daemon.address}: another process is listening there`,
  );
  await t.rejects(startDaemon({ directory, port: daemon.port }), { message });
});
