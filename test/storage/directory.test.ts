import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import t from 'tap';
import { inspectDataDirectory } from '../../src/admin/offline/inspection.ts';
import { UsageError } from '../../src/base/errors.ts';
import type { ServerId } from '../../src/base/ids.ts';
import { bootstrap, generatedServerId, isFresh } from '../../src/storage/directory/bootstrap.ts';
import { DataDirectory } from '../../src/storage/directory/directory.ts';
import { NodeDisk } from '../../src/storage/disk/node-disk.ts';
import { inspectDirectory } from '../../src/storage/recovery/inspect.ts';
import { realDirectory } from '../suites/conformance/disk.ts';
import { program } from '../support/daemon.ts';
import { append, entry, members, storeOn } from './store-support.ts';

const disk = new NodeDisk();
const fixtures = join(import.meta.dirname, '..', 'fixtures', 'samples');

t.test('only one process can open a directory', async (t) => {
  const path = join(await realDirectory(t), 'deep', 'data');
  const directory = await DataDirectory.open(path);
  t.equal((await stat(path)).mode & 0o777, 0o700);
  t.same(await readdir(path), ['dqlite-lock'], 'the lock file of C dqlite');
  await t.rejects(DataDirectory.open(path), UsageError);
  const user = `process ${process.pid}`;
  await t.rejects(DataDirectory.open(path), { message: new RegExp(`in use by ${user}: stop it`) });
  t.equal((await inspectDirectory(disk, path)).inUseBy, user);
  await directory.close();
  t.equal((await inspectDirectory(disk, path)).inUseBy, undefined);
  await (await DataDirectory.open(path)).close();
});

t.test('a directory that cannot be created is a mistake of the user', async (t) => {
  for (const path of ['/proc/nope', '/proc/nope/deep', '/dev/null/data']) {
    await t.rejects(DataDirectory.open(path), {
      name: 'UsageError',
      message: `the data directory ${path} cannot be created`,
    });
  }
});

t.test('when several callers open a directory at the same time, one succeeds', async (t) => {
  const path = await realDirectory(t);
  const all = await Promise.allSettled(Array.from({ length: 20 }, () => DataDirectory.open(path)));
  const got = all.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  t.equal(got.length, 1);
  await got[0]?.close();
});

t.test(
  'an abstract socket name, which every user can take, does not lock a directory',
  async (t) => {
    const path = await realDirectory(t);
    const { dev, ino } = await stat(path);
    const server = createServer().listen(`\0dqlited-${dev}-${ino}`);
    t.teardown(() => server.close());
    await once(server, 'listening');
    await (await DataDirectory.open(path)).close();
  },
);

t.test('a directory that C dqlite has locked cannot be opened', async (t) => {
  const path = await realDirectory(t);
  const lock = join(path, 'dqlite-lock');
  await writeFile(lock, '');
  const holder = spawn('flock', ['--no-fork', lock, 'sh', '-c', 'echo locked; read end'], {
    stdio: ['pipe', 'pipe', 'ignore'],
  });
  await once(holder.stdout, 'data');
  await t.rejects(DataDirectory.open(path), {
    message: new RegExp(`in use by process ${holder.pid}`),
  });
  holder.stdin.end();
  await once(holder, 'exit');
  await (await DataDirectory.open(path)).close();
});

t.test(
  "a directory that a container's first process holds calls for another container",
  { skip: process.getuid?.() !== 0 && 'a PID namespace needs root' },
  async (t) => {
    const path = await realDirectory(t);
    const container = ['--pid', '--fork', '--mount-proc'];
    const holder = ['flock', '--no-fork', join(path, 'dqlite-lock')];
    // The second command keeps the shell, which holds the lock, from becoming the program.
    const recover = ['sh', '-c', '"$0" recover "$1" 2>&1; true', program, path];
    t.match(
      execFileSync('unshare', [...container, ...holder, ...recover], { encoding: 'utf8' }),
      /in use by process 1: stop this container.*kubernetes-runbooks\.md/,
    );
  },
);

t.test('without the addon the lock works too, and ends when the process is killed', async (t) => {
  const path = await realDirectory(t);
  const module = JSON.stringify(
    join(import.meta.dirname, '../../src/storage/directory/directory.ts'),
  );
  const script = `import { DataDirectory } from ${module};
    await DataDirectory.open(${JSON.stringify(path)});
    console.log('locked');
    setInterval(() => {}, 1000);`;
  const args = ['--import=tsx', '--input-type=module', '--eval', script];
  const holder = spawn(process.execPath, args, {
    // biome-ignore lint/style/noProcessEnv: the child needs PATH to find the program flock
    env: { PATH: process.env.PATH, NATIVE_AIO: 'off' },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  t.teardown(() => holder.kill('SIGKILL'));
  await once(holder.stdout, 'data');
  await t.rejects(DataDirectory.open(path), { message: /in use by another process/ });
  holder.kill('SIGKILL');
  await once(holder, 'exit');
  await (await DataDirectory.open(path)).close();
});

t.test('the files of a go-dqlite application', async (t) => {
  const path = await realDirectory(t);
  execFileSync('tar', ['-xzf', join(fixtures, 'goapp_dirs.tar.gz'), '-C', path]);

  t.test('are read: they tell the identity and the known members', async (t) => {
    const directory = await DataDirectory.open(join(path, 'n1'));
    t.same(await directory.identity(), {
      id: generatedServerId('1', 0n),
      address: '127.0.0.1:23901',
    });
    t.same(
      (await directory.cluster())?.map(({ id, address, role }) => [id, address, role]),
      [
        [3297041220608546238n, '127.0.0.1:23901', 'voter'],
        [5433924140275564236n, '127.0.0.1:23902', 'voter'],
        [940731132124080736n, '127.0.0.1:23903', 'voter'],
        [1617030442613038348n, '127.0.0.1:23904', 'standby'],
      ],
    );
    t.notOk(await directory.joining());
    const cluster = (await directory.cluster()) ?? [];
    await directory.writeCluster(cluster);
    t.same(await directory.cluster(), cluster);
    await directory.close();
  });

  t.test('are written as go-dqlite writes them', async (t) => {
    const directory = await DataDirectory.open(join(path, 'new'));
    t.equal(await directory.identity(), undefined);
    t.equal(await directory.cluster(), undefined);
    await directory.writeIdentity({ id: 12345678901234567890n as ServerId, address: '@node:1' });
    t.equal(
      await readFile(join(path, 'new', 'info.yaml'), 'utf8'),
      'ID: 12345678901234567890\nAddress: "@node:1"\nRole: 0\n',
    );
    t.same(await directory.identity(), { id: 12345678901234567890n, address: '@node:1' });
    t.equal((await directory.cluster())?.length, 1, 'cluster.yaml was written, too');
    await directory.markJoining(true);
    t.ok(await directory.joining());
    await directory.markJoining(false);
    await directory.markJoining(false);
    t.notOk(await directory.joining());
    await directory.close();
  });

  t.test('are named in an error when they cannot be parsed', async (t) => {
    for (const text of ['[', 'ID: x\nAddress: y\n', '', '- 1', 'ID: 1\nAddress: a:1\nRole: 9']) {
      const bad = await realDirectory(t);
      await writeFile(join(bad, 'info.yaml'), text);
      const directory = await DataDirectory.open(bad);
      await t.rejects(directory.identity(), UsageError);
      const report = await inspectDirectory(disk, bad);
      t.match(report.findings, [{ severity: 'error', what: /info.yaml cannot be parsed/ }]);
      await directory.close();
    }
  });

  t.test('are all checked by doctor, since a server reads them at startup', async (t) => {
    for (const name of ['cluster.yaml', 'founding.json']) {
      const bad = await realDirectory(t);
      await writeFile(join(bad, name), '[');
      t.match(await inspectDataDirectory(bad), {
        startable: false,
        findings: [{ what: `${name} cannot be parsed`, nextStep: /^correct it, or remove it$/ }],
      });
    }
  });

  t.test('are compared with the members in the log', async (t) => {
    const path = await realDirectory(t);
    await bootstrap(disk, path, { servers: [{ id: 6n, address: 'a:1', role: 'voter' }] });
    const findingsWith = async (id) => {
      await writeFile(join(path, 'info.yaml'), `ID: ${id}\nAddress: a:1\n`);
      return (await inspectDirectory(disk, path)).findings.map(({ what }) => what);
    };
    t.same(await findingsWith(6), []);
    t.same(await findingsWith(7), ['this server has id 7, but its log lists server 6 at a:1']);
  });

  t.test('may be missing when server-info of C dqlite exists', async (t) => {
    const other = await realDirectory(t);
    await writeFile(join(other, 'server-info'), 'v1\n127.0.0.1:9001\n42\n');
    const directory = await DataDirectory.open(other);
    t.same(await directory.identity(), { id: 42n, address: '127.0.0.1:9001' });
    await directory.close();
  });
});

t.test('a new cluster starts with term 1 and one entry', async (t) => {
  const path = await realDirectory(t);
  t.ok(await isFresh(disk, path));
  await bootstrap(disk, path, members);
  t.same((await readdir(path)).sort(), ['0000000000000001-0000000000000001', 'metadata1']);
  t.equal(
    (await stat(join(path, '0000000000000001-0000000000000001'))).size,
    80,
    'the same length as in C dqlite',
  );
  t.notOk(await isFresh(disk, path));
  await t.rejects(bootstrap(disk, path, members), UsageError);
  const loaded = await storeOn(disk, path).load();
  t.same(loaded.vote, { term: 1, votedFor: undefined });
  t.match(loaded.entries, [{ index: 1, term: 1, type: 'change' }]);

  t.test('a bootstrap that was interrupted can be repeated', async (t) => {
    const again = await realDirectory(t);
    await writeFile(join(again, 'metadata1'), await readFile(join(path, 'metadata1')));
    await writeFile(join(again, 'tmp-bootstrap'), 'x');
    t.ok(await isFresh(disk, again));
    await bootstrap(disk, again, members);
    t.equal((await storeOn(disk, again).load()).entries.length, 1);
  });
});

t.test('inspectDirectory reports the log, the vote and the damage', async (t) => {
  const path = await realDirectory(t);
  await bootstrap(disk, path, members);
  const store = storeOn(disk, path);
  await store.load();
  await store.persist(append(entry(2, 1, 4144)));
  await store.persist(append(entry(3, 1, 4144)));
  await store.close();
  const name = '0000000000000002-0000000000000003';
  const report = await inspectDirectory(disk, path);
  t.match(report, {
    term: 1,
    votedFor: undefined,
    firstIndex: 1,
    lastIndex: 3,
    lastTerm: 1,
    configuration: { index: 1, value: members },
    findings: [],
    startable: true,
  });
  t.match(report.segments, [{ batches: 1 }, { name, kind: 'closed', batches: 2, end: 'exact' }]);

  const bytes = await readFile(join(path, name));
  bytes[100] = (bytes[100] ?? 0) ^ 1;
  await writeFile(join(path, name), bytes);
  await mkdir(join(path, 'sub'));
  const before = await readdir(path);
  const damaged = await inspectDirectory(disk, path);
  t.match(damaged.findings, [
    {
      severity: 'error',
      path: join(path, name),
      offset: 8,
      what: /checksum/,
      nextStep: /Leave the files as they are/,
    },
  ]);
  t.notOk(damaged.startable);
  t.equal(damaged.lastIndex, 1);
  t.same(await readdir(path), before, 'the directory is unchanged');
});
