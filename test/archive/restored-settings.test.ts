// Plan: long

import t from 'tap';
import { alice, Caller, ops, siteFlags } from '../security/tenant-site.ts';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { until } from '../support/until.ts';

t.setTimeout(600_000);

const archive = await temporaryDirectory(t);
const daemon = await daemonFor(t, [...(await siteFlags(t)), '--backup-to', archive]);
const [admin, writer] = [ops, alice].map((login) => new Caller(daemon.address, login));
const settingsOf = (name: string) => admin.command('database', 'get', name);

await admin.command(
  'sql',
  'shop',
  `CREATE TABLE users (id INTEGER PRIMARY KEY, name);
   CREATE TABLE orders (user REFERENCES users ON DELETE CASCADE);
   INSERT INTO users VALUES (1, zeroblob(100000)); INSERT INTO orders VALUES (1), (1), (1)`,
);
for (const setting of [
  'foreign-keys off',
  'max-size 100MB',
  'statement-timeout 1min',
  'access read-only',
])
  await admin.command('database', 'set', 'shop', ...setting.split(' '));
const atMs = Date.now() + 1;
await until(
  () => Date.now() > atMs,
  () => 'the moment has passed',
);
await admin.command('database', 'set', 'shop', 'ids', 'reserved');
await admin.command('database', 'drop', 'shop', '--yes');
await admin.command('backup', 'snapshot');

const source = ['--from', archive, '--at', new Date(atMs).toISOString(), '--database', 'shop'];
const restoreAs = (caller: Caller, name: string, ...flags: string[]) =>
  caller.command('restore', ...source, '--as', name, ...flags);

t.test('a new database gets the settings of that time, except access', async (t) => {
  t.match(
    await restoreAs(admin, 'shop'),
    /^0 .*archived settings: foreign-keys off, max-size 100MB, statement-timeout 1min\n/s,
  );
  t.match(await settingsOf('shop'), /ids +ordered.*foreign-keys +off.*100MB.*access +read-write/s);
  await admin.command('sql', 'shop', "REPLACE INTO users VALUES (1, 'Anna')");
  t.match(await admin.command('sql', 'shop', 'SELECT count(*) FROM orders'), /\b3\b/);
});

t.test('a recreated database gets the settings that it has not set itself', async (t) => {
  await admin.command('database', 'drop', 'shop', '--yes');
  await admin.command('sql', 'shop', 'CREATE TABLE users (id INTEGER PRIMARY KEY, name)');
  await admin.command('database', 'set', 'shop', 'max-size', '8kB');
  t.match(await restoreAs(admin, 'shop', '--across-drop', '--yes'), /^1 .*max-size/s);
  t.match(await settingsOf('shop'), /foreign-keys +auto/, 'a failure leaves them as they were');
  await admin.command('database', 'set', 'shop', 'max-size', '200MB');
  t.match(
    await restoreAs(admin, 'shop', '--across-drop', '--yes'),
    /^0 .*settings: foreign-keys off, statement-timeout 1min\n.*current ones: max-size 100MB/s,
  );
  t.match(await settingsOf('shop'), /foreign-keys +off.*200MB.*access +read-write/s);
  await admin.command('sql', 'shop', "REPLACE INTO users VALUES (1, 'Anna')");
  t.match(await admin.command('sql', 'shop', 'SELECT count(*) FROM orders'), /\b3\b/);
});

t.test('without a drop, --across-drop changes no setting', async (t) => {
  await admin.command('backup', 'snapshot');
  const at = new Date().toISOString();
  await admin.command('backup', 'snapshot');
  await admin.command('database', 'set', 'shop', 'foreign-keys', 'default');
  t.match(await restoreAs(admin, 'shop', '--at', at, '--across-drop', '--yes'), /^0 /);
  t.match(await settingsOf('shop'), /foreign-keys +auto/);
});

t.test('an existing database keeps its own, and the command says so', async (t) => {
  await admin.command('database', 'create', 'other');
  t.match(
    await restoreAs(admin, 'other'),
    /^0 .*keeps its current ones: foreign-keys off, max-size/s,
  );
  t.match(await settingsOf('other'), /foreign-keys +auto.*unlimited/s);
});

t.test('only a manager chooses the limits, which then replace the defaults', async (t) => {
  t.match(
    await restoreAs(writer, 'tenant-one'),
    /^0 .*only a manager .*: max-size 100MB, statement-timeout 1min/s,
  );
  t.match(await settingsOf('tenant-one'), /foreign-keys +off.*unlimited/s);
  t.match(await admin.command('database', 'set', '--default', 'max-size', '50kB'), /^0/);
  t.match(await restoreAs(writer, 'tenant-over'), /^1 .*max-size/s);
  t.match(await restoreAs(admin, 'large'), /^0/);
});
