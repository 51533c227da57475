// Plan: long, downloads

import { spawn } from 'node:child_process';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { required } from '../../run/application.ts';
import { builtDqlited } from '../../support/built-program.ts';
import { program, temporaryDirectory } from '../../support/daemon.ts';
import { lastingPort } from '../../support/ports.ts';
import { numberSetting } from '../../support/settings.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { root } from '../docs/page.ts';
import { pythonProgram } from './tools.ts';

t.setTimeout(900_000);

const workers = numberSetting('DJANGO_WORKERS', { short: 1, full: 1, nightly: 2 });
const instances = numberSetting('DJANGO_INSTANCES', { short: 1, full: 1, nightly: 2 });

t.test('each instance of the Django example survives the loss of the leader', async (t) => {
  const python = required(pythonProgram('own-sqlite'));
  const cluster = await TestCluster.of(t, 3);
  const run = ['run', '-s', cluster.addresses.join(), '--map', 'db.sqlite3=tickets', '--', python];

  const startInstance = async () => {
    const cwd = await temporaryDirectory(t);
    for (const name of ['manage.py', 'tickets'])
      cpSync(join(root, 'examples/django', name), join(cwd, name), { recursive: true });
    t.match(await builtDqlited([...run, 'manage.py', 'migrate'], { cwd }), {
      code: 0,
      err: /^(.* is new and empty.*\n)?$/,
    });
    const address = `127.0.0.1:${await lastingPort()}`;
    const gunicorn = [
      '-m',
      'gunicorn',
      `--workers=${workers}`,
      '--timeout=0',
      `--bind=${address}`,
      'tickets.wsgi',
    ];
    const child = spawn(program, [...run, ...gunicorn], { cwd, stdio: 'ignore' });
    t.teardown(() => void child.kill());
    const url = `http://${address}/`;
    const responses = async () => (await fetch(url).catch(() => undefined))?.ok === true;
    await until(responses, () => `${url} answers`);
    return url;
  };
  const urls: string[] = [];
  while (urls.length < instances) urls.push(await startInstance());

  const token = 'x'.repeat(32);
  const headers = { cookie: `csrftoken=${token}`, 'x-csrftoken': token };
  const takeNumbers = () =>
    Array.from({ length: 20 }, async (_, n) => {
      const url = urls[n % instances];
      const response = await fetch(url, { method: 'POST', headers, redirect: 'manual' });
      return response.status;
    });
  const statuses = await Promise.all(takeNumbers());
  await (await cluster.leader()).process.kill();
  statuses.push(...(await Promise.all(takeNumbers())));
  t.strictSame(statuses, Array(40).fill(302));
  for (const url of urls) t.match(await (await fetch(url)).text(), /<\/th><\/tr>\s*<tr><td>40</);
});
