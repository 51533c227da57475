// Plan: long, downloads

import { spawn } from 'node:child_process';
import { copyFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { freePort } from '../../support/server-process.ts';
import { isNightly } from '../../support/settings.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { nodePackages } from './tools.ts';

// The first run installs the packages.
t.setTimeout(600_000);

const source = join(import.meta.dirname, '../../../examples/notes');
// Drizzle is slow to install, and other tests have already installed it in `http`.
const packages = nodePackages(isNightly ? source : join(import.meta.dirname, 'http'));

t.test(
  'the example application loses no note when the server that it uses dies',
  { skip: packages.missing ?? false },
  async (t) => {
    if (packages.missing !== undefined) return;
    const directory = await temporaryDirectory(t);
    symlinkSync(join(packages.command, 'node_modules'), join(directory, 'node_modules'));
    for (const file of ['app.js', 'database.js', 'package.json'])
      copyFileSync(join(source, file), join(directory, file));
    const cluster = await TestCluster.of(t, 3);
    const leader = await cluster.leader();
    const port = String(await freePort());
    const addresses = cluster.nodes.map(({ address }) => address);
    const servers = [leader.address, ...addresses.filter((address) => address !== leader.address)];
    const variables = [`SERVERS=${servers}`, `PORT=${port}`];
    const [command, args] = outside('env', [
      ...variables,
      process.execPath,
      join(directory, 'app.js'),
    ]);
    const app = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    t.teardown(() => app.kill());
    await new Promise((resolve) => app.stdout.once('data', resolve));

    const url = `http://127.0.0.1:${port}`;
    const add = async (text: string): Promise<void> => {
      const [, id = ''] = /name="id" value="([^"]+)"/.exec(await (await fetch(url)).text()) ?? [];
      const body = new URLSearchParams({ id, text });
      t.equal((await fetch(url, { method: 'POST', body })).status, 200, text);
    };
    await add('before <b>');
    const adding = [1, 2, 3, 4].map((n) => add(`meanwhile ${n}`));
    await leader.process.kill();
    await Promise.all(adding);
    await add('after');
    const page = await (await fetch(url)).text();
    const notes = [...page.matchAll(/<li>(.*?) <small>/g)].map(([, text]) => text);
    const meanwhile = [1, 2, 3, 4].map((n) => `meanwhile ${n}`);
    t.strictSame(notes.sort(), ['after', 'before &#60;b&#62;', ...meanwhile]);
  },
);
