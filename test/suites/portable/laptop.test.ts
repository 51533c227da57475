// Plan: long

import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { dqlited } from '../../support/command-line.ts';
import {
  daemonCommand,
  errorLines,
  startDaemon,
  temporaryDirectory,
} from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { lastingPort, startServer } from '../../support/server-process.ts';
import { nightlyOnly, textSetting } from '../../support/settings.ts';
import { until } from '../../support/until.ts';

t.setTimeout(300_000);

const root = join(import.meta.dirname, '../../..');

/**
 * Returns a command line that runs Node.js without /proc, the addon, or any other program such as
 * flock.
 */
function onLaptop(args) {
  const script = 'mount -t tmpfs none /proc && NATIVE_AIO=off PATH=/nowhere exec "$@"';
  const namespace = ['--map-root-user', '--mount'];
  return {
    command: 'unshare',
    args: [...namespace, 'sh', '-c', script, 'sh', process.execPath, ...args],
  };
}

function runOnLaptop(...nodeArgs) {
  const { args, command } = onLaptop(nodeArgs);
  const options = { cwd: root, encoding: 'utf8', timeout: 120_000 };
  const { status, stderr, stdout } = spawnSync(...outside(command, args), options);
  return { status, stderr, stdout };
}

async function startOnLaptop(t, directory, port, flags = []) {
  const start = daemonCommand({ directory, port, flags });
  const server = await startServer({ ...start, ...onLaptop([start.command, ...start.args]) });
  t.teardown(() => server.kill());
  return server;
}

const laptop = {
  skip: runOnLaptop('--version').status === 0 ? false : 'unshare cannot hide /proc',
};

/** Long enough to move to an SQL thread. */
const longQuery =
  'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n WHERE i < 2000000) SELECT count(*) AS count FROM n';

t.test('a server runs long queries, pages from disk, metrics and a restart', laptop, async (t) => {
  const directory = await temporaryDirectory(t);
  const port = await lastingPort();
  const flags = ['--memory', '1MiB', '--snapshot-threshold', '8'];
  const server = await startOnLaptop(t, directory, port, flags);
  const database = await connect({ servers: [server.address], database: 'app', timeoutMs: 60_000 });
  t.teardown(() => database.close());

  await database.exec('CREATE TABLE t (b)');
  for (let i = 0; i < 60; i++) await database.exec('INSERT INTO t VALUES (zeroblob(50000))');
  await until(
    () => readdirSync(directory).includes('checkpoint'),
    () => 'a checkpoint',
  );
  t.same(await database.query(longQuery).first(), { count: 2_000_000 });
  const metrics = await (await fetch(`http://${server.address}/metrics`)).text();
  t.match(metrics, /^dqlited_process_resident_memory_bytes [1-9]/m);
  t.match(metrics, /^dqlited_process_open_fds [1-9]/m);
  t.match((await dqlited(['status', '--data-dir', directory])).out, /log on node/);
  t.strictSame(errorLines(server), []);

  await server.kill();
  const again = await startOnLaptop(t, directory, port, flags);
  const total = 'SELECT sum(length(b || 1)) AS bytes FROM (SELECT hex(b) AS b FROM t)';
  t.same(await database.query(total).first(), { bytes: 60 * 100_001 });
  t.equal(await again.stop(), 0);
  t.strictSame(
    readdirSync(directory).filter((name) => name.startsWith('lock-')),
    [],
    'neither server has left its lock',
  );
});

t.test('a directory has one server, whichever of them can call flock', laptop, async (t) => {
  const directory = await temporaryDirectory(t);
  const port = await lastingPort();
  const inUse = { message: /is in use by another process: stop it/ };

  const first = await startOnLaptop(t, directory, port);
  await t.rejects(startOnLaptop(t, directory, port), inUse);
  await t.rejects(startDaemon({ directory, port }), inUse);
  await first.kill();

  const withFlock = await startDaemon({ directory, port });
  t.teardown(() => withFlock.kill());
  await t.rejects(startOnLaptop(t, directory, port), inUse);
});

t.test(
  'an embedded server and a test cluster work',
  { skip: nightlyOnly.skip || laptop.skip },
  async (t) => {
    const program = `
    import { startServer } from 'dqlited/server';
    import { startTestCluster } from 'dqlited/testing';
    const [address, dataDir, longQuery] = process.argv.slice(1);
    const server = await startServer({ address, dataDir });
    const own = await server.connect('app', { timeoutMs: 100_000 });
    console.log(await own.query(longQuery).first());
    own.close();
    await server.stop();

    const cluster = await startTestCluster(3);
    const database = await cluster.connect('app', { timeoutMs: 100_000 });
    await database.exec('CREATE TABLE t AS SELECT 42 AS answer');
    const leader = await cluster.leader();
    await cluster.kill(leader);
    console.log(await database.query(longQuery).first());
    await leader.start();
    console.log(await database.query('SELECT answer FROM t').first());
    database.close();
    await cluster.stop();`;
    const given = [`127.0.0.1:${await lastingPort()}`, await temporaryDirectory(t), longQuery];

    t.strictSame(runOnLaptop('--input-type=module', '--eval', program, ...given), {
      status: 0,
      stderr: '',
      stdout: '{ count: 2000000 }\n{ count: 2000000 }\n{ answer: 42 }\n',
    });
  },
);

t.test('an embedded server starts whatever flags its application has', nightlyOnly, async (t) => {
  const dir = await temporaryDirectory(t);
  const preload = join(dir, 'preload.cjs');
  const refusal = "if (!require('node:worker_threads').isMainThread) throw new Error('a thread');";
  writeFileSync(preload, refusal);
  const program = `import('dqlited/server').then(async ({ startServer }) => {
    const [address, dataDir, longQuery] = process.argv.slice(1);
    const server = await startServer({ address, dataDir });
    const database = await server.connect('app', { timeoutMs: 100_000 });
    console.log(await database.query(longQuery).first());
    database.close();
    await server.stop();
  });`;
  const strict = ['--pending-deprecation', '--throw-deprecation', '--frozen-intrinsics'];
  const ofV8 = ['--max-old-space-size=512', '--disallow-code-generation-from-strings'];
  const ways = [
    { flags: ['--input-type=module', '--require', preload], variable: '' },
    { flags: ['--enable-source-maps'], variable: `--require ${preload}` },
    { flags: [...strict, ...ofV8, '--disable-proto=throw'], variable: '' },
  ];
  const address = `127.0.0.1:${await lastingPort()}`;
  for (const [at, { flags, variable }] of ways.entries()) {
    const directory = join(dir, String(at));
    mkdirSync(directory);
    const args = [...flags, '--eval', program, address, directory, longQuery];
    const env = {
      PATH: '/usr/bin',
      NODE_OPTIONS: variable,
      LD_PRELOAD: textSetting('LD_PRELOAD', ''),
    };
    const options = { cwd: root, encoding: 'utf8', env, timeout: 120_000 };
    const { status, stderr, stdout } = spawnSync(process.execPath, args, options);
    const wanted = { status: 0, stdout: '{ count: 2000000 }\n' };
    t.strictSame({ status, stdout }, wanted, flags.join(' '), { stderr });
  }
});
