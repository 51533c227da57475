// Plan: long, downloads

/** A database of native SQLite, with every kind of extension, lives through a cluster's faults. */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { connect } from '../../../src/client/index.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import { isNightly, numberSetting, testSeed } from '../../support/settings.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { suspend } from '../../support/suspend.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { ask } from '../../support/web-client.ts';
import { application, noNative, startNative } from './native.ts';
import { checks, insertsOf, schema, writeOf } from './workload.ts';

const clients = numberSetting('MODULE_CLIENTS', { short: 2, full: 2, nightly: 8 });
const rowsPerPhase = numberSetting('MODULE_ROWS', { short: 1, full: 1, nightly: 100 });
const options = { skip: noNative, timeout: 900_000 };
t.setTimeout(options.timeout);

t.test('through a failover, a lost batch and a restore', options, async (t) => {
  const [directory, archive] = [await temporaryDirectory(t), await temporaryDirectory(t)];
  const random = seededRandom(testSeed);
  const native = startNative(t);
  const original = join(directory, 'original.db');
  const onNative = async (path: string, sql: string) => {
    const { error, rows } = await native(path, sql);
    if (error !== undefined) throw new Error(`${sql}: ${error}`);
    return rows.map((row) => row.map(String));
  };
  let lastId = 0;
  const firstRows = Array.from({ length: 20 }, () => insertsOf(random, ++lastId));
  for (const sql of [...schema, ...firstRows.flat()]) await onNative(original, sql);

  await t.test('a server without the extensions refuses the file', options, async (t) => {
    const plain = await daemonFor(t, ['--engine', 'sqlite-wasm']);
    t.match(await dqlited(['import', 'app', original, '-s', plain.address]), {
      code: 1,
      err: /start the servers with --extension FILE and --engine sqlite-full/,
    });
    await plain.kill();
  });

  const flags = ['--engine', 'sqlite-full', '--extension', application, '--backup-to', archive];
  const cluster = await TestCluster.of(t, 3, flags);
  const servers = ['--servers', cluster.addresses.join()];
  const succeeding = async (...args: string[]): Promise<string> => {
    const { code, err } = await dqlited(args);
    if (code !== 0) throw new Error(`dqlited ${args.join(' ')}: ${err}`);
    return err;
  };
  t.match(await succeeding('import', 'app', original, ...servers), /^loaded .*\n$/);

  // Each transaction has rows of its own, so the order of the commits does not matter.
  const connectAll = async (database: string) => {
    const url = `dqlite://${cluster.addresses}/${database}?exactlyOnce=true`;
    const all = await Promise.all(Array.from({ length: clients }, () => connect(url)));
    t.teardown(() => Promise.all(all.map((handle) => handle.close())));
    // A server's first transaction holds the lock while its thread loads the engine and the module.
    for (const handle of all) await handle.exec('PRAGMA busy_timeout = 120000');
    return all;
  };
  let handles = await connectAll('app');
  const written: string[] = [];
  const write = (isDone = () => true) =>
    Promise.all(
      handles.map(async (handle) => {
        for (let count = 0; count < rowsPerPhase || !isDone(); count++) {
          const id = ++lastId;
          const change = Array.from({ length: 9 }, () => writeOf(random, id)).filter((sql) =>
            /^(UPDATE|DELETE)/.test(sql),
          );
          const statements = [...insertsOf(random, id), ...change.slice(0, 2)];
          await handle.transaction(async (transaction) => {
            for (const sql of statements) await transaction.exec(sql);
          });
          written.push(...statements);
          // Otherwise the amount of data would grow with the time that a restart takes.
          if (!isNightly && !isDone()) await pause(250);
        }
      }),
    );
  const compare = async (t: Test, database: string, when: string): Promise<void> => {
    for (const sql of written.splice(0)) await onNative(original, sql);
    await cluster.untilApplied();
    const dump = join(directory, `${when}.db`);
    await succeeding('dump', database, dump, ...servers);
    const leader = await cluster.leader();
    const nearest = `SELECT rowid FROM vectors WHERE v MATCH '[${Array(16).fill(500)}]' AND k = 5`;
    for (const sql of [...checks, nearest]) {
      const expected = await onNative(original, sql);
      const found = [await onNative(dump, sql)];
      for (const node of cluster.nodes) {
        // With this option, a follower runs the query itself.
        const query = node === leader ? '' : '&max-staleness=1h';
        const url = `http://${node.address}/${database}?format=arrays${query}`;
        const { rows } = JSON.parse((await ask(url, { body: sql })).body);
        found.push(rows.map((row) => row.map(String)));
      }
      t.strictSame(found, Array(4).fill(expected), `${when}: ${sql}`);
    }
  };

  const first = await cluster.leader();
  let hasFailedOver = false;
  const writing = write(() => hasFailedOver);
  await until(
    () => written.length > 0,
    () => 'the clients write',
  );
  await first.process.kill();
  await cluster.start(first);
  hasFailedOver = true;
  await writing;
  await compare(t, 'app', 'failover');

  await t.test('a lost batch', options, async (t) => {
    // The leader executes writes that no follower receives, and then learns of a newer term.
    const leader = await cluster.leader();
    const followers = cluster.nodes.filter((node) => node !== leader);
    const doomed = await Promise.all(
      Array.from({ length: clients }, () => SqlConnection.open(leader.process.port, 'app', 60_000)),
    );
    const reserved = doomed.map(() => insertsOf(random, ++lastId));
    await doomed[0].exec(['BEGIN', ...reserved[0]].join(';'));
    const { commitIndex } = await cluster.status(leader);
    for (const node of followers) suspend(node.process.processId);
    const outcomes = await Promise.allSettled(
      doomed.map((connection, at) => connection.exec(at === 0 ? 'COMMIT' : reserved[at][at % 4])),
    );
    await Promise.all(followers.map((node) => node.process.kill()));
    for (const connection of doomed) connection.close();
    t.notOk(
      outcomes.some(({ status }) => status === 'fulfilled'),
      'no write is acknowledged',
    );
    t.ok((await cluster.status(leader)).lastIndex > commitIndex, 'but the log has some');
    suspend(leader.process.processId);
    try {
      await Promise.all(followers.map((node) => cluster.start(node)));
      await write();
    } finally {
      process.kill(leader.process.processId, 'SIGCONT');
    }
    await cluster.untilApplied();
    await succeeding('cluster', 'transfer', String(leader.id), ...servers);
    await write();
    await compare(t, 'app', 'rollback');
  });

  await t.test('a restore', options, async (t) => {
    await succeeding('backup', 'snapshot', ...servers);
    const asCopy = ['--database', 'app', '--as', 'copy'];
    await succeeding('restore', '--from', archive, ...asCopy, ...servers);
    handles = await connectAll('copy');
    await write();
    await compare(t, 'copy', 'restore');
  });
  t.comment(`told: ${lastId} rows in each of four tables`);
});
