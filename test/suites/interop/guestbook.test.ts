// Plan: long, downloads

import { spawnSync } from 'node:child_process';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { outside } from '../../support/outside.ts';
import { packedPackage } from '../../support/packed.ts';
import { freePort, lastingPort, launchServer } from '../../support/server-process.ts';
import { textSetting } from '../../support/settings.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '../../..');
const directory = await packedPackage(t);

t.test('the package leaves the process to the application', async (t) => {
  const program = `
    import { startServer } from 'dqlited/server';
    const before = process.eventNames().map((name) => name + process.listenerCount(name)).join();
    const server = await startServer({ address: process.argv[2], dataDir: 'data' });
    const database = await server.connect('app');
    await database.exec('CREATE TABLE n (v)');
    database.close();
    const after = process.eventNames().map((name) => name + process.listenerCount(name)).join();
    await server.stop();
    console.log(before === after ? 'unchanged' : before + ' became ' + after);
  `;
  writeFileSync(join(directory, 'program.mjs'), program);
  const address = `127.0.0.1:${await freePort()}`;

  const [command, args] = outside(process.execPath, ['program.mjs', address]);
  const env = {
    DQLITED_ADDRESS: 'nonsense',
    DQLITED_TRACE: '1',
    LD_PRELOAD: textSetting('LD_PRELOAD', ''),
  };
  const { status, stderr, stdout } = spawnSync(command, args, { cwd: directory, env });

  t.strictSame(
    { status, stderr: String(stderr), stdout: String(stdout) },
    { status: 0, stderr: '', stdout: 'unchanged\n' },
  );
});

t.test('the types of the package fit together', async (t) => {
  const program = `
    import { type Database, connect } from 'dqlited';
    import { startServer } from 'dqlited/server';
    import { startTestCluster } from 'dqlited/testing';
    const server = await startServer({ cluster: ['a:1', 'b:1'], voters: 3 }, { log: ({ level }) => level });
    const databases: Database[] = [await server.connect('app')];
    databases.push(await connect({ servers: [server.address], database: 'app' }));
    server.on('leader', (address) => address?.length);
    const cluster = await startTestCluster(3, { voters: 1 });
    databases.push(await cluster.connect('app'));
    await cluster.kill(await cluster.leader());
    // @ts-expect-error: a number is wanted
    await startServer({ voters: '3' });
  `;
  writeFileSync(join(directory, 'program.mts'), program);
  const compiler = join(root, 'node_modules/typescript/bin/tsc');
  const types = ['--types', 'node', '--typeRoots', join(root, 'node_modules/@types')];
  const options = ['--noEmit', '--strict', '--target', 'es2023', '--module', 'nodenext', ...types];

  const { status, stdout } = spawnSync(
    ...outside(process.execPath, [compiler, ...options, 'program.mts']),
    { cwd: directory },
  );

  t.equal(status, 0, String(stdout));
});

t.test('the example is a cluster, and continues without its leader', async (t) => {
  copyFileSync(join(root, 'examples/guestbook/app.js'), join(directory, 'app.mjs'));
  const cluster = await Promise.all([1, 2, 3].map(async () => `127.0.0.1:${await lastingPort()}`));
  const apps = await Promise.all(
    cluster.map(async (address, i) => {
      const port = await freePort();
      const data = join(directory, `data-${i}`);
      const { server } = launchServer({
        command: process.execPath,
        args: [join(directory, 'app.mjs'), String(i + 1)],
        port,
        ready: '',
        environment: { CLUSTER: cluster.join(), PORT: String(port), DATA: data },
      });
      t.teardown(() => server.kill());
      return { address, process: server, url: `http://127.0.0.1:${port}/` };
    }),
  );
  const pageOf = async ({ url }: { url: string }): Promise<string> => (await fetch(url)).text();
  const sign = async ({ url }: { url: string }, name: string): Promise<number> => {
    const body = new URLSearchParams({ id: name, name });
    return (await fetch(url, { method: 'POST', body, redirect: 'manual' })).status;
  };
  for (const app of apps) {
    const isServing = () =>
      pageOf(app).then(
        () => true,
        () => false,
      );
    await until(isServing, () => `${app.process.ending}: ${app.process.log()}`);
  }
  const page = await pageOf(apps[0] as { url: string });
  const leader = apps.find(({ address }) => page.includes(`${address} leads`));
  const others = apps.filter((app) => app !== leader);
  for (const [i, app] of apps.entries()) t.equal(await sign(app, `before ${i}`), 303);

  await leader?.process.kill();
  for (const [i, app] of others.entries()) t.equal(await sign(app, `after ${i}`), 303);

  for (const app of others) {
    const names = [...(await pageOf(app)).matchAll(/<li>(.*?) <small>/g)].map(([, name]) => name);
    t.strictSame(names.sort(), ['after 0', 'after 1', 'before 0', 'before 1', 'before 2']);
  }
  t.strictSame(await Promise.all(others.map((app) => app.process.stop())), [0, 0]);
});
