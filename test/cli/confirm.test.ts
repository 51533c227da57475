// Plan: long

/** Every command that destroys data asks at a terminal, and takes --yes. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import t from 'tap';
import { importFile } from '../../src/cli/commands/import.ts';
import { confirmReplacingDatabase } from '../../src/cli/confirm.ts';
import { run } from '../../src/cli/main.ts';
import { connectTo } from '../../src/runtime/native/endpoints.ts';
import { bufferedText } from '../support/buffered-text.ts';
import { dqlited } from '../support/command-line.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { freePort } from '../support/ports.ts';
import { until } from '../support/until.ts';

t.setTimeout(180_000);

const directory = await temporaryDirectory(t);
const [archive, data, file, other] = ['archive', 'data', 'source.db', 'other.db'].map((name) =>
  join(directory, name),
);
const daemon = await startDaemon({
  directory: data,
  flags: ['--backup-to', archive, '--backup-interval', '100'],
});
t.teardown(() => daemon.kill());
const withServer = (args) => (args.includes(data) ? args : [...args, '-s', daemon.address]);
const script = (...args) => dqlited(withServer(args));

async function atTerminal(args, typed) {
  const [out, err] = [new PassThrough(), new PassThrough()];
  const keyboard = Object.assign(Readable.from([typed]), { isTTY: true });
  return {
    code: await run(withServer(args), { in: keyboard, out, err, environment: {} }),
    err: bufferedText(err),
  };
}

sqlite(other, 'CREATE TABLE countries (name)');
await script('import', 'source', other, '--skip-check');
const restore = ['restore', '--from', archive, '--database', 'source'];
await until(
  async () => (await script(...restore, file)).code === 0,
  () => 'the database is archived',
);
const spare = `127.0.0.1:${await freePort()}`;

const database = {
  answer: 'app',
  create: () => script('sql', 'app', 'CREATE TABLE orders (id)'),
  exists: async () => (await script('sql', 'app', 'SELECT * FROM orders')).code === 0,
};
const oldFile = {
  create: () => writeFileSync(file, 'old'),
  exists: () => readFileSync(file, 'utf8') === 'old',
};
const feed = {
  create: () => script('database', 'set', 'source', 'changes', 'on'),
  exists: async () => (await script('database', 'get', 'source', 'changes')).out === 'on\n',
};
const member = {
  create: () => script('cluster', 'add', '7', spare),
  exists: async () => (await script('cluster', 'list')).out.includes(spare),
};

for (const [name, args, { answer = 'y', create, exists }] of [
  ['import', ['import', 'app', other], database],
  ['restore --as', [...restore, '--as', 'app'], database],
  ['database drop', ['database', 'drop', 'app'], database],
  ['restore', [...restore, file], oldFile],
  ['dump', ['dump', 'source', file], oldFile],
  ['dump --all', ['dump', '--all', directory], oldFile],
  ['database set', ['database', 'set', 'source', 'changes', 'off'], feed],
  ['cluster remove', ['cluster', 'remove', spare], member],
]) {
  t.test(name, async (t) => {
    const ways = [() => atTerminal(args, `${answer}\n`), () => atTerminal([...args, '--yes'], '')];
    if (answer === 'app') {
      await create();
      t.match(await script(...args), { code: 2, err: /add --yes/ }, 'a script needs --yes');
      t.ok(await exists());
    } else ways.push(() => script(...args));
    for (const [i, agree] of ways.entries()) {
      await create();
      t.match(await atTerminal(args, ['\n', '', 'no\n'][i]), { code: 2, err: /^This / });
      t.ok(await exists());
      t.match(await agree(), { code: 0 });
      t.notOk(await exists());
    }
  });
}

t.test('a script is told that it has replaced a database', async (t) => {
  const load = async () => (await script('import', 'twice', other, '--skip-check', '--yes')).err;
  t.equal(await load(), 'loaded 8192 bytes into twice\n');
  t.equal(await load(), 'loaded 8192 bytes into twice, replacing its previous contents\n');
  await script('database', 'drop', 'twice', '--yes');
  t.equal(await load(), 'loaded 8192 bytes into twice\n');
});

t.test('there is no question if nothing would be lost', async (t) => {
  for (const args of [
    ['import', 'new', other, '--skip-check'],
    ['dump', 'new', join(directory, 'new.db')],
    ['database', 'set', 'new', 'changes', 'off'],
  ]) {
    t.match(await atTerminal(args, ''), { code: 0 });
  }
});

t.test('a database without tables is replaced without a question', async (t) => {
  await script('sql', 'emptied', 'CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT)');
  await script('sql', 'emptied', 'DROP TABLE t');
  t.match(await script('import', 'emptied', other, '--skip-check'), { code: 0 });
  t.match(await script('sql', 'emptied', 'SELECT * FROM countries'), { code: 0 });
});

t.test('a database that gains a table after the check is not replaced', async (t) => {
  const terminal = { in: Readable.from([]), out: new PassThrough(), err: new PassThrough() };
  const options = { servers: [daemon.address], dial: connectTo, timeout: 60_000, skipCheck: true };
  const replaces = await confirmReplacingDatabase(terminal, options, 'late', 'declined');
  await script('sql', 'late', 'CREATE TABLE orders AS SELECT 42 AS id');
  await t.rejects(importFile(terminal, 'late', other, { replaces }, options), {
    message: /add --yes/,
  });
  t.match(await script('sql', 'late', 'SELECT * FROM orders'), { code: 0, out: /42/ });
});

t.test('recover and convert', async (t) => {
  await feed.create();
  await script('sql', 'source', 'INSERT INTO countries VALUES (1)');
  await daemon.stop();
  const plan = async () => (await script('recover', data, '--dry-run')).out;
  const before = await plan();
  t.match(await atTerminal(['recover', data], '\n'), { code: 2, err: /^This / });
  t.equal(await plan(), before);
  t.match(await atTerminal(['recover', data], 'y\n'), { code: 0 });
  t.not(await plan(), before);
  t.match(await atTerminal(['recover', data, '--yes'], ''), { code: 0 });

  const convert = ['convert', data, '--to', 'c'];
  t.match(await atTerminal(convert, '\n'), { code: 2, err: /^This / });
  t.ok(existsSync(join(data, 'changes')));
  t.match(await atTerminal([...convert, '--yes'], ''), { code: 0 });
  t.notOk(existsSync(join(data, 'changes')));
});
