// Plan: long

import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { hasSeenArchive, writeKnownArchive } from '../../../../src/archive/format/known-archive.ts';
import { askControl } from '../../../../src/observe/control.ts';
import { checkCheckpoint } from '../../../../src/storage/checkpoint/check-checkpoint.ts';
import { readCommitNote } from '../../../../src/storage/directory/commit-note.ts';
import { readLosses } from '../../../../src/storage/directory/losses.ts';
import { NodeDisk } from '../../../../src/storage/disk/node-disk.ts';
import { dqlited } from '../../../support/command-line.ts';
import {
  daemonCommand,
  program,
  startDaemon,
  temporaryDirectory,
} from '../../../support/daemon.ts';
import { followAdvice } from '../../../support/follow-advice.ts';
import { sqlite } from '../../../support/native-sqlite.ts';
import { launchServer } from '../../../support/server-process.ts';
import { TestCluster } from '../../../support/test-cluster.ts';
import { until } from '../../../support/until.ts';
import { imageOf } from './prepared.ts';
import {
  conditionsOf,
  fillAndCompact,
  filledOnce,
  flip,
  named,
  single,
  sql,
  stacksIn,
} from './single-server.ts';

t.setTimeout(600_000);

const inserts = (count: number) =>
  Array.from({ length: count }, (_, i) => `INSERT INTO t VALUES (${i})`);

async function untilArchived(archive: string, rows: string): Promise<void> {
  const path = join(archive, '../archived.db');
  const restore = ['restore', '--from', archive, '--database', 'app', '--yes', path];
  await until(
    async () =>
      (await dqlited(restore)).code === 0 && sqlite(path, 'SELECT count(*) FROM t').trim() === rows,
    () => 'the rows are archived',
  );
}

/** The doctor finds the archive through this file, which can appear seconds after the first upload. */
function untilArchiveIsKnown(directory: string): Promise<void> {
  return until(
    () => existsSync(join(directory, 'archive.json')),
    () => 'the server has recorded its archive',
  );
}

const lines = 'SELECT sum(length(text)), sum(unicode(text)) FROM lines';
let intactLines: string;
const compacted = await filledOnce(t, async (port, directory) => {
  await sql(port, 'app', 'CREATE TABLE t (v)', "INSERT INTO t VALUES ('precious')", 'SELECT 1');
  // More rows than fit in memory, so that a scan has to read the checkpoint.
  await fillAndCompact(port, directory, 3000);
  intactLines = await sql(port, 'logs', lines);
});

await t.test(
  'one page that is damaged in both copies costs that page and nothing else',
  async (t) => {
    const { directory, port, root, start } = await compacted(t);
    for (const path of named(directory, /^(checkpoint|snapshot-[\d-]+)$/)) flip(path, 'Qz7#unique');

    const before = imageOf(directory);
    const out = join(root, 'salvaged');
    const salvaged = await dqlited(['doctor', directory, '--salvage', out]);
    t.match(salvaged.out, /app .* intact\n/);
    t.match(salvaged.out, /logs .* 1 of \d+ pages lost\n/);
    t.match(salvaged.out, 'logs: incomplete tables and indexes: lines\n');
    t.equal(sqlite(join(out, 'app.db'), 'SELECT v FROM t'), 'precious\n');
    t.equal(sqlite(join(out, 'logs.db'), 'SELECT length(v) FROM filler'), '300000\n');
    for (const [path, err] of [
      [out, /not an empty directory/],
      [join(directory, 'x'), /is inside/],
    ]) {
      t.match(await dqlited(['doctor', directory, '--salvage', path]), { code: 2, err });
    }
    t.same(imageOf(directory), before, 'the directory is unchanged');
    t.match(await dqlited(['doctor', directory]), {
      code: 0,
      out: /no intact copy exists of 1 page/,
    });

    const server = await start();
    await t.rejects(sql(port, 'logs', 'SELECT sum(length(text)) FROM lines'));
    await until(
      async () => (await conditionsOf(directory).catch(() => undefined))?.has('data_lost'),
      () => `the loss is reported: ${server.log()}`,
    );
    t.match(
      (await conditionsOf(directory)).get('data_lost').cause,
      '1 page of the database "logs"',
    );
    await t.rejects(sql(port, 'logs', 'SELECT sum(length(text)) FROM lines'), /I\/O error/);
    t.equal(
      await sql(port, 'app', "INSERT INTO t VALUES ('more')", 'SELECT v FROM t'),
      'precious,more',
    );
    t.equal(await sql(port, 'logs', 'SELECT length(v) FROM filler'), '300000');
    t.ok(server.running);
    t.same(stacksIn(server), []);
  },
);

await t.test(
  'a snapshot and a checkpoint that are damaged in different pages lose nothing',
  async (t) => {
    const { directory, port, start } = await compacted(t);
    for (const path of named(directory, /^snapshot-[\d-]+$/)) flip(path, 'Qz7#unique');
    flip(join(directory, 'checkpoint'), 'line 100 ');
    t.match(await dqlited(['doctor', directory]), { code: 0, out: /still hold all the data/ });

    const server = await start();
    await until(
      async () => (await sql(port, 'logs', lines).catch(() => undefined)) === intactLines,
      () => `the server has rebuilt its data: ${server.log()}`,
    );
    const conditions = await conditionsOf(directory);
    t.same([conditions.has('disk_damaged'), conditions.has('data_lost')], [true, false]);
    const [aside] = named(directory, /^aside-/);
    t.equal(
      (await checkCheckpoint(new NodeDisk(), aside)).damagedPages.length,
      1,
      'the old files are kept',
    );
  },
);

await t.test(
  'the lost end of the log comes from the archive, or is reported until accepted',
  async (t) => {
    const { directory, port, root, start } = await single(t, []);
    const archive = ['--backup-to', join(root, 'archive'), '--backup-interval', '100ms'];
    const restore = async (...more: string[]) => {
      const path = join(root, 'restored.db');
      const { err } = await dqlited([
        'restore',
        '--from',
        archive[1],
        '--database',
        'app',
        '--yes',
        ...more,
        path,
      ]);
      return { err, rows: existsSync(path) && sqlite(path, 'SELECT count(*) FROM t').trim() };
    };
    const writeAndLose = async (server, rows: string) => {
      await sql(port, 'app', ...inserts(20), 'SELECT 1');
      await until(
        async () => (await restore()).rows === rows,
        () => 'the rows are archived',
      );
      await server.kill();
      for (const path of named(directory, /^open-/)) rmSync(path);
    };
    let server = await start(archive);
    await sql(port, 'app', 'CREATE TABLE t (v)', 'SELECT 1');
    await server.stop();
    await writeAndLose(await start(archive), '20');

    server = await start(archive);
    t.equal(await sql(port, 'app', 'SELECT count(*) FROM t'), '20');
    t.notOk((await conditionsOf(directory)).has('data_lost'));
    await untilArchiveIsKnown(directory);
    await writeAndLose(server, '40');

    t.match(await dqlited(['doctor', directory]), {
      code: 0,
      out: /The archive has what the files/,
    });
    t.match(await dqlited(['doctor', directory, '--backup-to', join(root, 'none')]), {
      code: 0,
      out: /ACKNOWLEDGED DATA IS LOST/,
    });
    await (await start()).stop();
    await start(archive);
    t.equal(await sql(port, 'app', 'SELECT count(*) FROM t'), '20');
    t.match((await conditionsOf(directory)).get('data_lost'), {
      severity: 'critical',
      cause: /it ends at entry \d+, but had reached at least entry \d+/,
      next: `dqlited doctor ${directory} --accept-loss`,
    });
    await until(
      async () => (await restore()).rows === '20',
      () => 'a new timeline',
    );
    const [, timeline] = /no longer has: .* --timeline (\d+)/.exec((await restore()).err);
    t.equal((await restore('--timeline', timeline)).rows, '40');

    await followAdvice('data_lost', 'doctor', { directory }, async (run) =>
      t.match(await run(), /accepted: the end/),
    );
  },
);

await t.test('the doctor knows when a start would use the archive', async (t) => {
  const { directory, port, root, start } = await single(t, []);
  const archive = ['--backup-to', join(root, 'archive'), '--backup-interval', '100ms'];
  const server = await start(archive);
  await sql(port, 'app', 'CREATE TABLE t (v)', ...inserts(20), 'SELECT 1');
  await untilArchived(archive[1], '20');
  await untilArchiveIsKnown(directory);
  await server.stop();
  for (const path of named(directory, /^0/)) writeFileSync(path, '');
  t.match(await dqlited(['doctor', directory]), { code: 0, out: /The archive has what the files/ });
  const record = join(directory, 'archive.json');
  const asRelease040 = { ...JSON.parse(readFileSync(record, 'utf8')), path: undefined };
  writeFileSync(record, JSON.stringify(asRelease040));
  t.match(await dqlited(['doctor', directory]), { code: 0, out: /The archive has what the files/ });
  const without = await dqlited(['doctor', directory, '--backup-to', join(root, 'none')]);
  t.match(without, { code: 1, out: /may hold the only copy/ });
  t.notMatch(without.out + without.err, /leader|other (servers|members)/);
  await start(archive);
  t.equal(await sql(port, 'app', 'SELECT count(*) FROM t'), '20');
});

await t.test(
  'a copy that has missed a full segment is refused, however long the next one is',
  async (t) => {
    const { directory, port, root, start } = await single(t, []);
    const server = await start();
    await sql(
      port,
      'app',
      'CREATE TABLE t (v); CREATE TABLE filler (v)',
      ...inserts(20),
      'SELECT 1',
    );
    const copy = join(root, 'copy');
    mkdirSync(copy);
    const names = readdirSync(directory).filter((name) => name !== 'control.sock');
    const copyFiles = (pattern: RegExp) => {
      for (const name of names.filter(
        (one) => pattern.test(one) && existsSync(join(directory, one)),
      )) {
        writeFileSync(join(copy, name), readFileSync(join(directory, name)));
      }
    };
    copyFiles(/^(?!open-)/);
    const segments = named(directory, /^0/).length;
    while (named(directory, /^0/).length === segments) {
      await sql(port, 'app', 'INSERT INTO filler VALUES (randomblob(300000))', 'SELECT 1');
    }
    await sql(port, 'app', ...inserts(60), 'SELECT 1');
    copyFiles(/^open-/);
    await server.kill();
    t.match(await dqlited(['doctor', copy]), {
      code: 1,
      out: /position of open-\d+ in the log is unknown/,
    });
    await t.rejects(startDaemon({ directory: copy, port }), /--salvage OUT/);
  },
);

await t.test(
  'a follower that meets a delta for a damaged page repairs itself without exiting',
  async (t) => {
    const cluster = await TestCluster.of(t, 3, [
      '--memory',
      '2MiB',
      '--snapshot-threshold',
      '16',
      '--snapshot-trailing',
      '16',
    ]);
    const leader = await cluster.leader();
    const follower = cluster.nodes.find((node) => node !== leader);
    const { port } = leader.process;
    await fillAndCompact(port, follower.directory);
    await cluster.untilApplied();
    await follower.process.stop();
    const updates = Array.from(
      { length: 5 },
      (_, i) => `UPDATE lines SET text = substr(text, 1, 800) || ${i} WHERE rowid = 100`,
    );
    await sql(port, 'logs', ...updates, 'SELECT 1');
    flip(join(follower.directory, 'checkpoint'), 'line 100 ');
    await cluster.start(follower);
    await until(
      async () => {
        const status = await cluster.status(follower).catch(() => undefined);
        const isCurrent = status?.appliedIndex === (await cluster.status(leader)).appliedIndex;
        return (
          !follower.process.running ||
          (isCurrent && named(follower.directory, /^corrupt-.*checkpoint/).length > 0)
        );
      },
      () => `the follower has caught up: ${follower.process.log()}`,
    );
    t.ok(follower.process.running);
    t.same(stacksIn(follower.process), []);
    t.ok((await conditionsOf(follower.directory)).has('disk_damaged'));
  },
);

await t.test('a damaged address or ID in info.yaml is refused by doctor and start', async (t) => {
  const { directory, port, start } = await single(t, []);
  await (await start()).stop();
  const info = join(directory, 'info.yaml');
  const intact = readFileSync(info, 'utf8');
  writeFileSync(info, intact.replace('127.0.0.1', '127.0.0.3'));
  t.match((await dqlited(['doctor', directory])).out, /has the address 127.0.0.3:\d+, but its log/);
  await t.rejects(start(), /whether info.yaml is damaged.* --salvage OUT/);

  writeFileSync(info, intact.replace('ID: 1', 'ID: 3'));
  const doctor = await dqlited(['doctor', directory]);
  t.match(doctor, { code: 1, out: /correct its ID to 1/ });
  t.notMatch(doctor.err, /other members/);
  const command = daemonCommand({ directory, port });
  const at = command.args.indexOf('--id');
  const { ready, server } = launchServer({
    ...command,
    args: command.args.toSpliced(at, at < 0 ? 0 : 2),
  });
  t.teardown(() => server.kill());
  await t.rejects(ready, /correct its ID to 1.* --salvage OUT/);
});

await t.test(
  'a wrong digit in the notes is no loss, and one copy reveals a real one',
  async (t) => {
    const { directory, port, start } = await single(t, []);
    const writeAndKill = async (server) => {
      await sql(port, 'app', 'CREATE TABLE IF NOT EXISTS t (v)', ...inserts(5), 'SELECT 1');
      const [open] = named(directory, /^open-1$/);
      const older = readFileSync(open);
      await sql(port, 'app', ...inserts(5), 'SELECT 1');
      const { lastIndex } = await askControl(directory, 'status', 30_000);
      await until(
        async () =>
          readFileSync(join(directory, 'committed2'), 'latin1').includes(`"index":${lastIndex},`),
        () => 'the note is current',
      );
      await server.kill();
      return () => writeFileSync(open, older);
    };
    await writeAndKill(await start());
    for (const path of named(directory, /^(appended|committed1)$/)) {
      writeFileSync(
        path,
        readFileSync(path, 'latin1').replace(
          /^0{12}0|"index":\d/,
          (text) => `${text.slice(0, -1)}9`,
        ),
      );
    }
    const server = await start();
    t.notOk((await conditionsOf(directory)).has('data_lost'));

    (await writeAndKill(server))();
    for (const path of named(directory, /^committed2?$/)) rmSync(path);
    await start();
    t.ok((await conditionsOf(directory)).has('data_lost'));
  },
);

await t.test(
  'what every member has lost comes from the archive with recover, or is reported',
  async (t) => {
    const archive = join(await temporaryDirectory(t), 'archive');
    const cluster = await TestCluster.of(t, 3, [
      '--backup-to',
      archive,
      '--backup-interval',
      '100ms',
    ]);
    const { port } = (await cluster.leader()).process;
    await sql(port, 'app', 'CREATE TABLE t (v)', ...inserts(20), 'SELECT 1');
    await cluster.untilApplied();
    const [first, second, third] = cluster.nodes;
    const { lastIndex } = await cluster.status(first);
    await untilArchived(archive, '20');
    await until(
      async () =>
        cluster.nodes.every(({ directory }) => readCommitNote(directory)?.index >= lastIndex),
      () => 'the notes are current',
    );
    await Promise.all(cluster.nodes.map(({ process }) => process.kill()));
    for (const { directory } of cluster.nodes) {
      const path = join(directory, 'open-1');
      const bytes = readFileSync(path);
      writeFileSync(path, bytes.fill(0, bytes.findLastIndex(Boolean) - 400));
    }
    await Promise.all(cluster.nodes.map((node) => cluster.start(node)));
    await until(
      async () =>
        /have lost their data: `dqlited recover/.test(
          (await dqlited(['status', '--data-dir', first.directory])).out,
        ),
      () => 'the status names the way out',
    );
    await Promise.all(cluster.nodes.map(({ process }) => process.stop()));

    rmSync(join(third.directory, 'archive.json'), { force: true });
    t.match(
      (await dqlited(['recover', third.directory, '--yes'])).out,
      /LOST +the end of the log is missing/,
    );
    t.match(readLosses(third.directory), [/the end of the log is missing/]);

    const recover = (...more) =>
      dqlited(['recover', second.directory, '--backup-to', archive, ...more]);
    const planned = await recover('--dry-run');
    t.match(planned.out, /from the archive +entries \d+ to \d+/);
    t.equal((await recover('--yes')).out, planned.out);
    await cluster.start(second);
    t.equal(await sql(second.process.port, 'app', 'SELECT count(*) FROM t'), '20');
    t.same(readLosses(second.directory), []);
  },
);

await t.test(
  'recover finds the archive through the data directory or the environment',
  async (t) => {
    const archive = join(await temporaryDirectory(t), 'archive');
    const flags = ['--backup-to', archive, '--backup-interval', '100ms'];
    const cluster = await TestCluster.of(t, 3, flags);
    const leader = await cluster.leader();
    const survivor = cluster.nodes.find((node) => node !== leader);
    await sql(leader.process.port, 'app', 'CREATE TABLE t (v)', 'SELECT 1');
    await cluster.untilApplied();
    await until(
      () => hasSeenArchive(survivor.directory),
      () => 'the survivor knows the archive',
    );
    await survivor.process.stop();
    await sql(leader.process.port, 'app', ...inserts(20), 'SELECT 1');
    await untilArchived(archive, '20');
    await cluster.kill(cluster.running);

    const recover = (...more) =>
      execFileSync(
        'env',
        [`DQLITED_BACKUP_TO=${archive}`, program, 'recover', survivor.directory, ...more],
        { encoding: 'utf8', stdio: 'pipe' },
      );
    const catchesUp = (...more) => /from the archive +entries/.test(recover('--dry-run', ...more));
    t.ok(catchesUp());
    t.notOk(catchesUp('--new-archive'), 'a staging copy keeps its own state');
    t.ok(catchesUp('--new-archive', '--backup-to', archive), 'unless the flag says otherwise');
    t.notOk(catchesUp('--without-archive'));

    const plain = (...more) => dqlited(['recover', survivor.directory, '--yes', ...more]);
    const asks = (cause) => ({
      code: 2,
      err: new RegExp(`${cause}.*--backup-to.*--without-archive`),
    });
    renameSync(archive, `${archive}-away`);
    t.match(await plain(), asks('not mounted'));
    writeFileSync(archive, '');
    t.match(await plain(), asks('cannot be read'));
    t.match(await plain('--dry-run', '--without-archive'), { code: 0 });
    t.match(await plain('--dry-run', '--new-archive'), { code: 0 });
    rmSync(archive);
    renameSync(`${archive}-away`, archive);
    const record = join(survivor.directory, 'archive.json');
    const known = readFileSync(record);
    await writeKnownArchive(survivor.directory, 's3://bucket/cluster', 0);
    t.match(await plain(), asks('bucket'));
    writeFileSync(record, known);
    t.match(await plain(), { code: 0, out: /from the archive +entries/ });
    await cluster.start(survivor);
    t.equal(await sql(survivor.process.port, 'app', 'SELECT count(*) FROM t'), '20');
  },
);

await t.test('a repair whose restart is refused tries again instead of exiting', async (t) => {
  const { directory, port, start } = await compacted(t);
  const server = await start();
  const count = () => sql(port, 'logs', 'SELECT count(text) FROM lines').catch(() => undefined);
  t.equal(await count(), '3000');
  const info = join(directory, 'info.yaml');
  const intact = readFileSync(info);
  writeFileSync(info, '{');
  flip(join(directory, 'checkpoint'), 'line ');
  await until(
    async () => (await count()) === undefined && /--salvage OUT/.test(server.log()),
    () => `the restart is refused: ${server.log()}`,
  );
  writeFileSync(info, intact);
  await until(
    async () => !server.running || (await count()) === '3000',
    () => `the server is back: ${server.log()}`,
  );
  t.ok(server.running);
  t.same(stacksIn(server), []);
});
