// Plan: long

/** JavaScript extensions that misbehave, or whose files change, on the built program. */
import { mkdir, rename, rm, symlink, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { builtDqlited } from '../../support/built-program.ts';
import { daemonFor, errorLines, temporaryDirectory } from '../../support/daemon.ts';
import { sampleOf } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import { takePeakBytes } from '../durability/memory-limit.ts';
import { long, sessionOn } from './sessions.ts';

t.setTimeout(300_000);
const directory = await temporaryDirectory(t);

async function fileWith(name: string, content: string): Promise<string> {
  await writeFile(join(directory, name), content);
  return join(directory, name);
}

/** Never returns, like `for (;;);`, but takes no CPU time. */
const hang = 'for (;;) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);';
const secret = 'a user value';
const unruly = await fileWith(
  'unruly.mjs',
  `import { isMainThread } from 'node:worker_threads';
  if (isMainThread) throw new Error('this is the main thread');
  let hasThrown = false;
  export default (sqlite) => {
    sqlite.function('one', { deterministic: true }, (x) => 1n);
    sqlite.function('spin', () => { for (;;); });
    sqlite.function('hang', () => { ${hang} });
    sqlite.collation('hanging', () => { ${hang} });
    sqlite.function('leave', () => process.exit(1));
    sqlite.function('throw_later', () => void setImmediate(() => { hasThrown = true; throw new Error('${secret}'); }));
    sqlite.function('hang_later', () => void setImmediate(() => { ${hang} }));
    sqlite.function('has_thrown', () => BigInt(hasThrown));
  };`,
);

for (const threads of sampleOf('MODULE_THREADS', ['2', '0'], 1)) {
  t.test(`a module fails only its own statements (--sql-threads ${threads})`, async (t) => {
    const flags = ['--extension', unruly, '--statement-timeout', '2s', '--sql-threads', threads];
    const daemon = await daemonFor(t, flags);
    const [a, b] = [await sessionOn(t, daemon), await sessionOn(t, daemon)];
    const named = /statement-timeout.* a call to the extension unruly\.mjs did not return/;
    await a.exec('CREATE TABLE t (n)');
    const stopped = t.rejects(a.ask('SELECT spin()'), named);
    await b.exec('INSERT INTO t VALUES (one(0))');
    await stopped;
    await t.rejects(a.exec("INSERT INTO t VALUES ('a' < 'b' COLLATE hanging)"), named);
    await a.exec('BEGIN; INSERT INTO t VALUES (one(0))');
    await t.rejects(a.ask('SELECT leave()'), /unruly\.mjs cannot call process\.exit/);
    await a.ask('SELECT throw_later()');
    while ((await a.ask('SELECT has_thrown()')) === '0');
    await a.exec('COMMIT');
    t.equal(await b.ask('SELECT count(*) FROM t'), '2');
    t.match(daemon.log(), /unruly\.mjs.*Error.*unruly\.mjs:\d+/, 'the log has the place');
    t.notMatch(daemon.log(), secret);
    t.strictSame(errorLines(daemon), []);
  });
}

t.test('a transaction without foreign code survives a stuck call and a stuck timer', async (t) => {
  const flags = ['--extension', unruly, '--statement-timeout', '3s', '--sql-threads', '1'];
  const daemon = await daemonFor(t, flags);
  const [plain, other] = [await sessionOn(t, daemon), await sessionOn(t, daemon)];
  await plain.exec(`BEGIN; CREATE TABLE t AS ${long}`);
  await t.rejects(other.ask('SELECT hang()'), /unruly\.mjs did not return/);
  await plain.ask('SELECT hang_later()');
  t.equal(await plain.ask(long), '500000');
  // A thread may take several statements before its event loop reaches the timer.
  await until(
    () => daemon.log().includes('a timer did not return'),
    () => 'the timer has been stopped',
  );
  await t.rejects(
    plain.ask('SELECT one(0)'),
    /a timer of the extension unruly\.mjs did not return/,
  );
  await plain.exec('COMMIT');
  t.equal(await other.ask('SELECT one(0), * FROM t'), '1,500000');
});

t.test('there may be many more open transactions than threads', async (t) => {
  const daemon = await daemonFor(t, ['--extension', unruly, '--sql-threads', '2']);
  const databases = Array.from({ length: 12 }, (_, i) => `db${i}`);
  const writers = await Promise.all(databases.map((name) => sessionOn(t, daemon, name)));
  const readers = await Promise.all(databases.map((name) => sessionOn(t, daemon, name)));
  for (const one of writers) await one.exec('CREATE TABLE t (n); CREATE INDEX i ON t (one(n))');
  for (const one of readers) await one.exec('BEGIN');
  for (let round = 0; round < 3; round++) {
    const insert = (i: number) => `INSERT INTO t SELECT ${i} FROM generate_series(1, 1000)`;
    for (const one of writers) if (round === 0) await one.exec('BEGIN');
    await Promise.all(writers.map((one, i) => one.exec(insert(i))));
    for (const one of readers) t.equal(await one.ask('SELECT count(*), one(0) FROM t'), '0,1');
  }
  for (const [i, one] of writers.entries()) await one.exec(i % 2 === 0 ? 'COMMIT' : 'ROLLBACK');
  for (const [i, one] of readers.entries()) {
    t.equal(await one.ask('SELECT count(*), one(0) FROM t'), '0,1', 'its snapshot');
    await one.exec('COMMIT');
    t.equal(await one.ask('SELECT total(n) FROM t'), String(i % 2 === 0 ? 3000 * i : 0));
    t.equal(await one.ask('PRAGMA integrity_check'), 'ok');
  }
  t.strictSame(errorLines(daemon), []);
});

/** Each module's code on a later thread, the built-in function that it replaces, and the error. */
const quickFailures = {
  throws: ["throw new Error('no licence')", 'upper', /no licence/],
  'changes the directory': ["process.chdir('/')", 'lower', /chdir\(\) is not supported in workers/],
  exits: ['process.exit(0)', 'hex', /cannot call process\.exit/],
  waits: ['await new Promise(() => {})', 'trim', /never settles/],
} as const;

// A module that loops has its own server, because it would delay each thread that the others end.
const loops = [hang, 'upper', /has not loaded within/];
for (const failures of sampleOf('LOAD_FAILURES', [quickFailures, { loops }], 1)) {
  const kinds = Object.keys(failures).join(', ');
  t.test(`a module fails its statements if, on a later thread, it ${kinds}`, async (t) => {
    const flag = join(directory, `${kinds}.flag`);
    const flags = ['--statement-timeout', '4s'];
    for (const [name, [code, replaced]] of Object.entries(failures)) {
      const source = `import { existsSync } from 'node:fs';
        if (existsSync(${JSON.stringify(flag)})) ${code}
        export default (sqlite) => sqlite.function('${replaced}', (text) => 'replaced');`;
      flags.push('--extension', await fileWith(`${name}.mjs`, source));
    }
    const daemon = await daemonFor(t, [...flags, '--extension', unruly]);
    await writeFile(flag, '');
    const a = await sessionOn(t, daemon);
    t.equal(await a.ask(long), '500000');
    t.equal(await a.ask('SELECT one(0)'), '1');
    const start = ['start', '--data-dir', join(directory, 'unused'), '--address', '127.0.0.1:1'];
    const asked = sampleOf('FAILED_MODULES', Object.entries(failures), 2);
    for (const [name, [, replaced, reason]] of asked) {
      const { message } = await a.ask(`SELECT ${replaced}('a')`).catch((error) => error);
      t.match(message, `the extension ${name}.mjs cannot be loaded`);
      t.match(message, reason);
      if (name === 'loops') continue;
      const alone = ['--extension', join(directory, `${name}.mjs`)];
      t.match(await builtDqlited([...start, ...alone]), { code: 2, err: reason }, 'and the start');
    }
  });
}

for (const kind of sampleOf('COMMON_MODULES', ['import', 'entry'], 1)) {
  t.test(`when files change after the start, such as a CommonJS ${kind}`, async (t) => {
    const mount = join(directory, kind);
    const update = async (version: string): Promise<void> => {
      await mkdir(join(mount, version), { recursive: true });
      const files = {
        'app.mjs': `import { readFileSync } from 'node:fs';
          import { imported } from './part.mjs';
          const data = readFileSync(new URL('./data.txt', import.meta.url), 'utf8');
          export default (sqlite) => sqlite.function('seen', () => ['${version}', imported, data].join());`,
        'part.mjs': `export const imported = '${version}';`,
        'data.txt': version,
      };
      for (const [name, text] of Object.entries(files))
        await fileWith(`${kind}/${version}/${name}`, text);
      await symlink(version, join(mount, 'next'));
      await rename(join(mount, 'next'), join(mount, 'current'));
    };
    await update('first');
    for (const name of ['app.mjs', 'part.mjs', 'data.txt']) {
      await symlink(`current/${name}`, join(mount, name));
    }

    /** Writes a CommonJS module, or a module that imports CommonJS files. */
    const commonModule = async (name: string, version: string): Promise<string> => {
      await fileWith(`${name}-outer.cjs`, `module.exports = require('./${name}-inner.cjs');`);
      await fileWith(`${name}-inner.cjs`, `module.exports = '${version}';`);
      const defining = (value: string) => `(sqlite) => sqlite.function('${name}', () => ${value});`;
      if (kind === 'entry')
        return fileWith(`${name}.cjs`, `module.exports = ${defining(`'${version}'`)}`);
      const imported = `import outer from './${name}-outer.cjs';`;
      return fileWith(`${name}.mjs`, `${imported} export default ${defining('outer')}`);
    };

    const data = JSON.stringify(await fileWith('words.txt', 'first'));
    const reading = (name: string, expression: string) =>
      fileWith(
        `${name}.mjs`,
        `import { createReadStream, promises } from 'node:fs';
        const text = String(await ${expression});
        export default (sqlite) => sqlite.function('${name}', () => text);`,
      );

    const modules = [
      join(mount, 'app.mjs'),
      await reading('whole', `promises.readFile(${data})`),
      await reading('streamed', `createReadStream(${data}).toArray()`),
      await commonModule('kept', 'first'),
      // A changed CommonJS file also fails the modules that follow.
      await commonModule('changed', 'first'),
    ];
    const daemon = await daemonFor(
      t,
      modules.flatMap((path) => ['--extension', path]),
    );
    await update('second');
    await rm(join(mount, 'first'), { recursive: true });
    await commonModule('changed', 'second');
    await fileWith('words.txt', 'second');
    const a = await sessionOn(t, daemon);

    await t.test('threads run the first modules after the kubelet replaces them', async (t) => {
      t.equal(await a.ask('SELECT seen()'), 'first,first,first');
    });

    await t.test('no thread runs a changed CommonJS file', async (t) => {
      t.equal(await a.ask('SELECT kept()'), 'first');
      // A thread that started in time has the first version.
      t.match(await a.ask('SELECT changed()').catch(String), /^first$|\.cjs has changed/);
    });

    await t.test('no thread reads a changed data file', async (t) => {
      t.equal(await a.ask('SELECT whole()'), 'first');
      t.match(await a.ask('SELECT streamed()').catch(String), /^first$|words\.txt has changed/);
    });
  });
}

t.test('a file that a module only opens is not kept in memory', async (t) => {
  const sizeBytes = 512 * 1024 ** 2;
  const table = await fileWith('table.bin', 'first');
  await truncate(table, sizeBytes);
  const module = await fileWith(
    'lookup.mjs',
    `import { openSync, readSync } from 'node:fs';
    const file = openSync(${JSON.stringify(table)}, 'r');
    export default (sqlite) => sqlite.function('lookup', () => {
      const bytes = Buffer.alloc(5);
      readSync(file, bytes, 0, 5, 0);
      return String(bytes);
    });`,
  );
  const daemon = await daemonFor(t, ['--extension', module]);
  t.equal(await (await sessionOn(t, daemon)).ask('SELECT lookup()'), 'first');
  t.ok(takePeakBytes(daemon) < sizeBytes);
});
