// Plan: long

/** A restore needs disk space only for what it restores, and no file descriptor per database. */
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { DatabaseFiles } from '../../src/archive/restore/database-files.ts';
import { emptyDatabasePage } from '../../src/vfs/page-one.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, program, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { freePort } from '../support/ports.ts';
import { numberSetting } from '../support/settings.ts';
import { smallFileSystem } from '../support/small-file-system.ts';
import { steadyDaemon } from '../support/steady-clock.ts';
import { until } from '../support/until.ts';

const tenants = numberSetting('TENANTS', { short: 80, full: 80, nightly: 10_000 });
const megabytes = numberSetting('RESTORE_MEGABYTES', { short: 256, full: 256, nightly: 1024 });
const descriptors = Math.min(1024, tenants - 4);

t.setTimeout(600_000);

/** Runs the program with fewer file descriptors than there are tenants. */
function limited(args, temporary) {
  const script = [
    '-c',
    `ulimit -n ${descriptors} && exec "$@"`,
    '-',
    'env',
    `TMPDIR=${temporary}`,
    program,
    ...args,
  ];
  return new Promise((resolve) => {
    execFile('sh', script, (error, _out, err) => resolve({ code: error?.code ?? 0, err }));
  });
}

t.test(
  `one of ${tenants} tenants, with ${descriptors} descriptors and twice its size`,
  async (t) => {
    const small = await smallFileSystem(t, 4);
    if (small === undefined) return;
    const directory = await temporaryDirectory(t);
    const archive = join(directory, 'archive');
    const { address } = await steadyDaemon(t, [
      ...['--backup-to', archive, '--backup-interval', '100', '--backup-keep', '1min'],
      ...['--snapshot-threshold', String(tenants / 2)],
    ]);
    const sql = async (name, body, at = address) => {
      const response = await fetch(`http://${at}/${name}?format=csv`, { method: 'POST', body });
      if (!response.ok) throw new Error(await response.text());
      return response.text();
    };
    const fill = (rows) =>
      `CREATE TABLE t AS SELECT randomblob(4000) AS v FROM generate_series(1, ${rows})`;
    await sql('large', fill(2000));
    await sql('app', fill(510));
    const numbers = Array(tenants - 2).keys();
    await Promise.all(
      Array.from({ length: 8 }, async () => {
        for (const number of numbers) await sql(`tenant${number}`, fill(1));
      }),
    );
    await sql('app', 'UPDATE t SET v = randomblob(4000)');
    const copy = join(directory, 'copy.db');
    const hashOf = async (name, at = address) => {
      t.match(await dqlited(['dump', '-s', at, name, copy]), { code: 0 });
      return sqlite(copy, '.sha3sum');
    };
    const expected = await hashOf('app');
    t.ok(readFileSync(copy).length >= 2 * 1024 ** 2, 'the tenant takes half of the disk');
    const restore = ['restore', '--from', archive, '-s', address];
    const app = [...restore, '--database', 'app'];
    await until(
      async () =>
        (await dqlited([...app, copy])).code === 0 && sqlite(copy, '.sha3sum') === expected,
      () => 'the archive has the last write',
    );

    const noSpace = { code: 1, err: `not enough space in ${small} (the restore needs at least` };
    const large = [...restore, '--database', 'large'];
    t.match(await dqlited([...large, join(small, 'large.db')]), noSpace);
    t.match(await limited([...large, '--as', 'other'], small), noSpace);
    t.match(await dqlited([...restore, small]), noSpace);
    t.match(await dqlited([...large, join(small, 'large.db'), '--force']), {
      code: 1,
      err: `not enough space in ${small} (it filled up`,
    });
    t.same(readdirSync(small), []);
    t.match(await dqlited([...restore, '--database', 'typo', copy]), {
      code: 2,
      err: ` and ${tenants - 20} more`,
    });

    t.match(await limited([...app, '--as', 'before'], small), { code: 0 });
    t.equal(await hashOf('before'), expected);
    t.match(await limited([...app, join(small, 'app.db')], small), { code: 0 });
    t.equal(sqlite(join(small, 'app.db'), '.sha3sum'), expected);

    const location = { directory: join(directory, 'data'), port: await freePort() };
    const all = [...restore, '--address', `127.0.0.1:${location.port}`, location.directory];
    t.match(await limited(all, small), { code: 0 });
    const restored = await startDaemon({ ...location, id: 'generated' });
    t.teardown(() => restored.kill());
    t.match(await sql(`tenant${tenants - 3}`, 'SELECT length(v) FROM t', restored.address), '4000');
    t.equal(await hashOf('app', restored.address), expected);
  },
);

t.test('a restore of a large snapshot and a long log takes less than 250 MB', async (t) => {
  const directory = await temporaryDirectory(t);
  const [archive, copy] = [join(directory, 'archive'), join(directory, 'copy.db')];
  const { address } = await daemonFor(t, ['--backup-to', archive, '--backup-interval', '100']);
  const sql = (text: string) => dqlited(['sql', '-s', address, 'app', text]);
  const fill = async (): Promise<void> => {
    for (let done = 0; done < megabytes / 2; done += 16)
      await sql('INSERT INTO t SELECT randomblob(100000) FROM generate_series(1, 160)');
  };
  await sql('CREATE TABLE t (v)');
  await fill();
  await dqlited(['backup', 'snapshot', '-s', address]);
  await fill();
  const preload = join(import.meta.dirname, '../undo/resource-usage.cjs');
  const restore = ['restore', '--from', archive, '-s', address, '--database', 'app', copy];
  await until(
    async () => {
      const args = ['--require', preload, program, ...restore];
      await promisify(execFile)(process.execPath, args, { cwd: directory });
      return statSync(copy).size >= megabytes * 1e6;
    },
    () => 'the archive has the last write',
  );
  const { maxRSS } = JSON.parse(readFileSync(join(directory, 'usage'), 'utf8'));
  t.ok(maxRSS * 1024 < 250e6, `${Math.round((maxRSS * 1024) / 1e6)} MB`);
});

t.test('a transaction in parts changes the file only if it is complete', async (t) => {
  const files = new DatabaseFiles(await temporaryDirectory(t));
  const version = (pageCount) => {
    const pageOne = emptyDatabasePage();
    pageOne.writeUInt32BE(pageCount, 28);
    return Array.from({ length: pageCount }, (_, i) => ({
      number: i + 1,
      content: i === 0 ? pageOne : Buffer.alloc(4096, pageCount + i),
    }));
  };
  const file = files.open('app');
  const holds = (pages) =>
    readFileSync(file.path).equals(Buffer.concat(pages.map(({ content }) => content)));
  for (const pageCount of [3, 600, 700, 2]) {
    for (const page of version(pageCount).reverse()) file.applyPart([page]);
    file.applyParts();
    t.ok(holds(version(pageCount)));
    file.applyPart(version(pageCount + 5));
    file.dropParts();
    t.ok(holds(version(pageCount)));
  }
});
