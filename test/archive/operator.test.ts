// Plan: long

import {
  closeSync,
  cpSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { connect } from '../../src/client/database.ts';
import { askControl } from '../../src/observe/control.ts';
import { checkpointName } from '../../src/storage/directory/file-names.ts';
import { browserProgram } from '../suites/interop/tools.ts';
import { browserFor } from '../support/browser.ts';
import { dqlited } from '../support/command-line.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { followAdvice } from '../support/follow-advice.ts';
import { lastingPort } from '../support/ports.ts';
import { steadyCluster, steadyProgram } from '../support/steady-clock.ts';
import { until } from '../support/until.ts';
import { directoryPlace, restoredFiles, sqlite3 } from './restored.ts';

t.setTimeout(600_000);
t.jobs = 2;

async function site(t, count, flags = []) {
  const to = join(await temporaryDirectory(t), 'archive');
  const cluster = await steadyCluster(t, count, ['--backup-to', to, ...flags]);
  const [node] = cluster.nodes;
  const database = await connect({ servers: cluster.addresses, database: 'app' });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE t (v)');
  await until(
    () => existsSync(to),
    () => 'the archive is created',
  );
  return {
    to,
    cluster,
    node,
    database,
    async write(rows) {
      for (let row = 0; row < rows; row++) await database.exec('INSERT INTO t VALUES (1)');
    },
    snapshot: (...more) => dqlited(['backup', 'snapshot', '--servers', node.address, ...more]),
    objects: (pattern) =>
      readdirSync(to, { recursive: true })
        .filter((name) => pattern.test(name))
        .sort()
        .map((name) => join(to, name)),
    async rows(beforeMs) {
      const files = await restoredFiles(t, directoryPlace(to), beforeMs);
      return Number(sqlite3(files.get('app'), 'SELECT count(*) FROM t'));
    },
  };
}

function untilConditions({ directory }, expected) {
  let names = [];
  return until(
    async () => {
      const { conditions } = await askControl(directory, 'overview', 30_000);
      names = conditions.map(({ name }) => name).filter((name) => name.startsWith('archive_'));
      return names.join() === expected.join();
    },
    () => `the conditions are [${expected}], not [${names}]`,
  );
}

t.test('a cluster of three', async (t) => {
  const { cluster, node, objects, rows, snapshot, to, write } = await site(t, 3);
  await t.test(
    '`backup snapshot` needs no earlier object, with or without new writes',
    async (t) => {
      for (const count of [5, 0]) {
        await write(count);
        const earlier = objects(/(log|snapshots|digests|parts\/\w+)\/0/);
        t.match(await snapshot(), { code: 0, err: /uploading.*is in the archive/s });
        for (const path of earlier) rmSync(path, { force: true });
        t.equal(await rows(), 5);
      }
      await untilConditions(node, []);
    },
  );
  await t.test(
    'the console takes a snapshot',
    { skip: browserProgram().missing ?? false },
    async (t) => {
      const browser = await browserFor(t);
      const page = await browser.newPage();
      page.setDefaultTimeout(120_000);
      await page.goto(`http://${node.address}/#/backups`);
      const before = objects(/snapshots\/0/).length;
      await page.getByRole('button', { name: 'Take a snapshot' }).click();
      await page.getByText('The snapshot is in the archive.').waitFor();
      await page.getByLabel('Restorable ranges').waitFor();
      t.ok(objects(/snapshots\/0/).length > before);
      t.match(
        await page.locator('.figures').innerText(),
        /Last verified\s+.* ago.*Size\s+[\d.]+ k?B/s,
      );
    },
  );
  const writerSeenBy = async (one) => (await cluster.status(one)).archive?.writer;
  const writes = async (one) => (await writerSeenBy(one)) === one.address;
  await t.test('a takeover is not mistaken for a second archive', async (t) => {
    // A writer that becomes the leader yields to a follower.
    const transfer = ['cluster', 'transfer', await writerSeenBy(await cluster.leader())];
    t.match(await dqlited([...transfer, '--servers', node.address]), { code: 0 });
    do t.match(await snapshot(), { code: 0 });
    while (await writes(await cluster.leader()));
  });
  await t.test('a member with storage of its own is reported', async (t) => {
    await node.process.stop();
    await cluster.start(node, ['--backup-to', `${to}-local`]);
    // The command notices this even before the member writes an archive of its own.
    const elsewhere = { code: 1, err: /make --backup-to lead to the same storage/ };
    t.match(await snapshot(), elsewhere);
    await until(
      async () => {
        const [own, ...others] = await Promise.all(cluster.nodes.map(writes));
        return own && others.includes(true);
      },
      () => 'both archives have a writer',
    );
    t.match(await snapshot(), { code: 1, err: /each write a separate archive/ });
    await t.resolves(untilConditions(cluster.nodes[1], ['archive_differs']));
    t.match(await snapshot('--acknowledge'), elsewhere);
  });
  await t.test(
    'a leader with its own storage is reported after the other writer dies',
    async (t) => {
      const transfer = ['cluster', 'transfer', node.address, '--servers', node.address];
      t.match(await dqlited(transfer), { code: 0 });
      await cluster.kill([cluster.at(await writerSeenBy(cluster.nodes[1]))]);
      t.match(await snapshot(), { code: 1, err: /each write a separate archive/ });
    },
  );
});

t.test('damage, an unmounted share and lost data directories', async (t) => {
  const { cluster, node, objects, rows, snapshot, to, write } = await site(t, 1);
  await write(3);
  await snapshot();
  const [piece] = objects(/log\/0/);
  writeFileSync(piece, readFileSync(piece).subarray(0, -9));
  t.match(await snapshot(), { code: 0 });
  t.match(await dqlited(['backup', 'verify', '--from', to]), { code: 0 });
  t.match(
    (await dqlited(['status', '--data-dir', node.directory])).out,
    /verified \S+ ago, damage last found/,
  );

  await node.process.stop();
  renameSync(to, `${to}-unmounted`);
  for (const name of readdirSync(`${to}-unmounted`, { recursive: true })) {
    if (/snapshots\/0/.test(name)) writeFileSync(join(`${to}-unmounted`, name), 'damaged');
  }
  t.match(await dqlited(['backup', 'verify', '--from', `${to}-unmounted`]), {
    code: 1,
    err: /`dqlited backup snapshot`/,
  });
  mkdirSync(to);
  await cluster.start(node);
  await untilConditions(node, ['archive_vanished']);
  t.match(await snapshot(), { code: 1, err: /the archive that was in .* is gone.*--acknowledge/ });
  t.equal(await rows(), 3);
  await followAdvice('archive_vanished', 'backup snapshot', node);
  await untilConditions(node, []);

  await t.test('the data directory is lost', async (t) => {
    // A restored server has a new id.
    const restarted = { ...node, id: 'generated' };
    t.teardown(() => restarted.process.kill());
    const loseData = async () => {
      await restarted.process.kill();
      rmSync(node.directory, { recursive: true });
    };
    await loseData();
    await cluster.start(restarted);
    await followAdvice('archive_predecessor', 'restore', node, async (run) => {
      await loseData();
      await run();
      await cluster.start(restarted);
      t.match(await snapshot(), { code: 0 });
    });
    const count = ['sql', '-s', node.address, '--format', 'csv', 'app', 'SELECT count(*) FROM t'];
    t.match((await dqlited(count)).out, /^3\s*$/m);

    await loseData();
    await cluster.start(restarted);
    await followAdvice('archive_predecessor', 'backup snapshot', node);
    await untilConditions(node, []);
  });
});

function corrupt(path) {
  const bytes = readFileSync(path);
  bytes[bytes.length >> 1] ^= 0xff;
  writeFileSync(path, bytes);
}

t.test('an idle server replaces a local snapshot that it cannot upload', async (t) => {
  const { node, objects, rows, snapshot, to, write } = await site(t, 1, [
    '--backup-verify-interval',
    '2s',
  ]);
  const local = () =>
    readdirSync(node.directory)
      .filter((name) => /^snapshot-[\d-]+$/.test(name))
      .map((name) => join(node.directory, name));
  await write(3);
  await snapshot();
  const segment = readdirSync(node.directory).find((name) => /^\d+-\d+$/.test(name));
  for (const path of [...local(), join(node.directory, segment)]) rmSync(path);
  t.match(await snapshot(), { code: 0 }, 'a missing snapshot and log segment');
  for (const path of local()) corrupt(path);
  t.match(await snapshot(), { code: 0 }, 'a corrupt snapshot');
  for (const path of [...local(), objects(/parts\/\w+\/0/).at(-1)]) corrupt(path);
  await until(
    () => objects(/timeline$/).length > 0,
    () => 'the archive has healed',
  );
  t.match(await snapshot(), { code: 0 }, 'the archive is damaged too');
  await write(2);
  await untilConditions(node, []);
  await node.process.stop();
  t.equal(await rows(), 5);

  await t.test('writes in a timeline without a snapshot are reported as missing', async (t) => {
    const [lease] = objects(/writer$/);
    for (const path of [lease, ...objects(/timelines.*(timeline|copy|snapshots\/0.*)$/)])
      rmSync(path);
    const warned = { code: 0, err: /warning: later writes, up to .* are missing.* timeline 2/ };
    t.match(await dqlited(['restore', '--from', to, '--database', 'app', `${to}.db`]), warned);
    t.equal(sqlite3(`${to}.db`, 'SELECT count(*) FROM t'), '3');
    t.match(await dqlited(['backup', 'verify', '--from', to]), { ...warned, code: 1 });
  });
});

t.test('the archiving server repairs a checkpoint that it cannot upload', async (t) => {
  const { cluster, database, objects, rows, snapshot } = await site(t, 3, ['--memory', '2MiB']);
  for (let row = 0; row < 20; row++)
    await database.exec('INSERT INTO t VALUES (randomblob(200000))');
  await database.exec("INSERT INTO t VALUES ('a marker')");
  const writer = () => JSON.parse(readFileSync(objects(/writer$/)[0], 'utf8'));
  await until(
    async () =>
      (await snapshot()).code === 0 && writer().address !== (await cluster.leader()).address,
    () => 'a follower has taken over the archive',
  );
  await snapshot();
  const { directory } = cluster.nodes.find(({ address }) => address === writer().address);
  const path = join(directory, checkpointName);
  const offset = readFileSync(path).indexOf('a marker');
  t.ok(offset > 0);
  const descriptor = openSync(path, 'r+');
  writeSync(descriptor, 'damaged', offset);
  closeSync(descriptor);
  t.match(await snapshot(), { code: 0 });
  t.ok(readFileSync(path).includes('a marker'));
  t.equal(await rows(), 21);
});

t.test('a copy that was recovered with --new-archive is backed up separately', async (t) => {
  const { cluster, node, snapshot, to, write } = await site(t, 1);
  await write(3);
  await snapshot();
  await node.process.stop();
  const [original] = readdirSync(to);
  const [directory, port] = [await temporaryDirectory(t), await lastingPort()];
  cpSync(node.directory, directory, { recursive: true });
  await cluster.start(node);
  const member = `${node.id}=127.0.0.1:${port}`;
  t.match(await dqlited(['recover', directory, '--member', member, '--new-archive']), {
    code: 0,
  });
  const flags = ['--backup-to', to];
  const copy = await startDaemon({ command: steadyProgram, directory, port, flags });
  t.teardown(() => copy.kill());
  await dqlited(['sql', '-s', copy.address, 'app', 'DELETE FROM t WHERE rowid = 1']);
  await write(1);
  await Promise.all([snapshot(), dqlited(['backup', 'snapshot', '-s', copy.address])]);
  t.equal(readdirSync(to).length, 2);
  for (const name of readdirSync(to)) {
    const path = `${to}-${name}.db`;
    await dqlited(['restore', '--from', to, '--cluster', name, '--database', 'app', path]);
    t.equal(sqlite3(path, 'SELECT count(*) FROM t'), name === original ? '4' : '2');
  }
  for (const one of [node, { directory }]) await untilConditions(one, []);
});

t.test('an outage leaves no gap, even across a restart, up to --backup-max-log', async (t) => {
  // Whole pages fill the limit after a few writes.
  const flags = ['--snapshot-threshold', '8', '--snapshot-trailing', '8', '--page-deltas', 'off'];
  const { cluster, node, rows, snapshot, to, write } = await site(t, 1, flags);
  const outage = async (more) => {
    await node.process.stop();
    renameSync(to, `${to}-away`);
    writeFileSync(to, 'not a directory');
    await cluster.start(node, more);
    await write(20);
    const momentMs = Date.now() + 2;
    t.match(await snapshot('--timeout', '2s'), { code: 1, err: /ENOTDIR/ });
    await write(200);
    await node.process.kill();
    rmSync(to);
    renameSync(`${to}-away`, to);
    await cluster.start(node, more);
    await snapshot();
    return momentMs;
  };
  await snapshot();
  t.equal(await rows(await outage([])), 20);
  await until(
    () => !readdirSync(node.directory).some((name) => name.startsWith('0000000000000001-')),
    () => 'the archived log is removed',
  );
  await t.test('a longer outage leaves a gap', async (t) => {
    await t.rejects(
      rows(await outage(['--backup-max-log', '64KiB'])),
      /missing the writes between/,
    );
    t.equal(await rows(), 440);
  });
});
