// Plan: long, downloads

import { appendFileSync, cpSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { required } from '../run/application.ts';
import { root } from '../suites/docs/page.ts';
import { pythonProgram } from '../suites/interop/tools.ts';
import { builtDqlited } from '../support/built-program.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { siteFor } from './site.ts';

t.setTimeout(900_000);

t.test("Django's flush is undone as the manual says", async (t) => {
  const python = required(pythonProgram('own-sqlite'));
  const site = await siteFor(t);
  const cwd = site.directory;
  for (const name of ['manage.py', 'tickets']) {
    cpSync(join(root, 'examples/django', name), join(cwd, name), { recursive: true });
  }
  const install = (apps) =>
    appendFileSync(
      join(cwd, 'tickets/settings.py'),
      `INSTALLED_APPS[:0] = ${JSON.stringify(apps)}\n`,
    );
  const run = ['run', ...site.servers, '--map', 'db.sqlite3=app', '--', python, 'manage.py'];
  const manage = async (...args) =>
    t.match(await builtDqlited([...run, ...args], { cwd }), { code: 0 }, args[0]);
  // With an app that was added later, `flush` gives the permissions other ids than they had.
  for (const apps of [
    ['django.contrib.auth', 'django.contrib.contenttypes'],
    ['django.contrib.sessions'],
  ]) {
    install(apps);
    await manage('migrate');
  }
  const fill = `from django.contrib.auth.models import *; from tickets.models import *
User.objects.create(username='ann').user_permissions.set(Permission.objects.filter(codename__endswith='ticket'))
Ticket.objects.create(number=1)`;
  await manage('shell', '-c', fill);
  const expected = await site.dump('app');
  const commits = await site.history(
    'app',
    ...(await site.period(() => manage('flush', '--no-input'))),
  );
  const later = "INSERT INTO tickets_ticket VALUES (2, 'later', '2027-01-01')";
  await site.sql('app', later);
  sqlite(expected, later);
  t.equal(await site.sql('app', 'SELECT count(*) FROM auth_user'), '0');
  t.match(await site.undo('app', `${commits[0].id}..${commits.at(-1).id}`, '--yes'), { code: 0 });
  const linesOf = (file) => sqlite(file, '.dump').split('\n').sort();
  t.strictSame(linesOf(await site.dump('app')), linesOf(expected));

  await t.test('a later write by Django leaves a row in doubt', async (t) => {
    const [{ id }] = await site.commits('app', "UPDATE auth_user SET email = 'wrong'");
    await manage(
      'shell',
      '-c',
      "from django.contrib.auth.models import *; User.objects.update(username='eve')",
    );
    t.match(
      await site.undo('app', id, '--yes'),
      { code: 1, err: /cannot tell.*rows of auth_user.*--no-strict/s },
      'the writes of `dqlited run` do not show whether a row is the same',
    );
    t.match(await site.undo('app', id, '--yes', '--no-strict'), {
      code: 0,
      err: /warning: .*check auth_user \(id = 1\)/,
    });
  });
});
