import { execFileSync, spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join, parse } from 'node:path';
import { PassThrough } from 'node:stream';
import t, { type Test } from 'tap';
import { createProgram } from '../../src/cli/program.ts';
import { daemonCommand, daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { outside } from '../support/outside.ts';
import { freePort, startServer } from '../support/server-process.ts';
import { ciOnly } from '../support/settings.ts';
import { until } from '../support/until.ts';

const scripts = join(import.meta.dirname, '../../scripts');
const { buildPrograms } = await import(join(scripts, 'build/programs.mjs'));

const sources = {
  'main.ts': `
    import process, { exitCode } from 'node:process';
    import * as path from 'node:path';
    import { greeting } from './greeting.ts';
    declare const keepCompiled: () => void;
    const { name } = await_(() => import('./name.ts'));
    function await_<T>(get: () => Promise<T>): { name: Promise<T> } { return { name: get() }; }
    void name.then(({ default: one, later }) => {
      process.stdout.write([greeting(), one, later(), path.basename(import.meta.url), exitCode].join());
      keepCompiled();
    });
  `,
  'greeting.ts': `let count = 0;\nexport const greeting = () => 'hello' + ++count;`,
  'name.ts': `import { greeting } from './greeting.ts';\nexport const later = () => greeting();\nexport default 'one';`,
};

/**
 * Builds a program from `sources`, with the files in `changed` added or replaced. Returns the
 * output directory.
 */
async function build(t: Test, changed: Record<string, string> = {}): Promise<string> {
  const root = t.testdir({ out: {}, ...sources, ...changed });
  const options = { absWorkingDir: root, outdir: join(root, 'out'), logLevel: 'silent' };
  const all = { ...options, bundle: true, platform: 'node', metafile: true, external: [] };
  await buildPrograms(all, { main: 'main.ts' });
  return join(root, 'out');
}

function run(out: string, ...flags: string[]): string {
  const args = [...flags, '-e', `require(${JSON.stringify(join(out, 'main.cjs'))})`];
  return execFileSync(...outside(process.execPath, args), { encoding: 'utf8' });
}

/**
 * Returns the path and current inode of each V8 code cache file (`*.compiled`) in the directory
 * `out`.
 */
function compiled(out: string): [string, number][] {
  const names = readdirSync(out).filter((name) => name.endsWith('.compiled'));
  return names.sort().map((name) => [join(out, name), statSync(join(out, name)).ino]);
}

t.test('a program does what its modules say, and each module exists once', async (t) => {
  const out = await build(t);
  t.match(run(out), /^hello1,one,hello2,main-\w+\.cjs,$/);
  t.match(run(out, '--enable-source-maps'), /^hello1,one,hello2,main-\w+\.cjs,$/);
});

t.test('compiled code is kept, and used as long as it is whole', async (t) => {
  const out = await build(t);
  const first = run(out);
  const kept = compiled(out);
  t.equal(kept.length, 1, 'one file has the code of all chunks');
  t.equal(run(out), first);
  t.strictSame(compiled(out), kept, 'the second run need not write it');
  const [[path]] = kept;
  const whole = readFileSync(path);
  const flipped = Buffer.from(whole);
  flipped[flipped.length - 9] ^= 1;
  for (const damaged of [flipped, whole.subarray(0, -9), whole.subarray(0, 9), '', '7\n']) {
    writeFileSync(path, damaged);
    t.equal(run(out), first, 'V8 would run damaged code, or end the process');
    t.not(statSync(path).size, 0);
    t.notSame(readFileSync(path), Buffer.from(damaged), 'the damaged file is replaced');
  }
});

t.test('compiled code of other sources is not used', async (t) => {
  const out = await build(t);
  run(out);
  for (const name of readdirSync(out).filter((name) => /-\w+\.cjs$/.test(name))) {
    const code = readFileSync(join(out, name), 'utf8');
    writeFileSync(join(out, name), code.replace('hello', 'howdy'));
  }
  t.match(run(out), /^howdy1/);
});

t.test('a module whose exports change cannot be a part', async (t) => {
  const greeting = 'export let count = 0;\nexport const greeting = () => String(++count);';
  const name = `import { count, greeting } from './greeting.ts';\nexport const later = () => count + greeting();\nexport default 'one';`;
  const changed = { 'greeting.ts': greeting, 'name.ts': name };
  await t.rejects(build(t, changed), { message: /exports count, which changes/ });
});

/** The runner's copy of the program changes a V8 flag while it starts. */
const command = join(scripts, '../bin/dqlited');

const withCache = (cache: string, ...words: string[]) =>
  outside('env', [`CACHE_DIRECTORY=${cache}`, ...words]);

/** Returns the names of the chunks that have code in a cache file. */
function chunksIn(path: string): string[] {
  return JSON.parse(readFileSync(path, 'latin1').split('\n', 1)[0]).map(([name]) => name);
}

t.test("a server's next start accepts the compiled code of both its threads", ciOnly, async (t) => {
  const cache = await temporaryDirectory(t);
  const fileOf = (name: string) => compiled(cache).find(([path]) => path.includes(`/${name}-`));
  /** Runs a server until it has saved the main thread's code, which it does after Raft's. */
  const serve = async () => {
    const directory = await temporaryDirectory(t);
    const start = daemonCommand({ command, directory, port: await freePort() });
    const server = await startServer({ ...start, environment: { CACHE_DIRECTORY: cache } });
    await until(
      () => fileOf('main') !== undefined,
      () => 'the code is saved',
    );
    await server.stop();
    return fileOf('raft-worker');
  };
  const first = await serve();
  t.ok(first);
  rmSync(fileOf('main')[0]);
  t.strictSame(await serve(), first, "the Raft thread's file is not written again");
});

t.test('a command loads no other command, and its next run compiles nothing', async (t) => {
  const [cache, daemon] = await Promise.all([temporaryDirectory(t), daemonFor(t)]);
  const dqlited = (...args: string[]) => spawnSync(...withCache(cache, command, ...args));
  const sql = (text: string) => dqlited('sql', '--servers', daemon.address, 'app', text).status;
  t.strictSame([dqlited('sql', '--help').status, sql('SELEKT 1')], [0, 1]);
  t.strictSame(compiled(cache), [], 'neither the help nor a failure is worth keeping');
  t.equal(sql('SELECT 1'), 0);
  const kept = compiled(cache);
  const modules = readdirSync(join(scripts, '../src/cli/commands')).map((one) => parse(one).name);
  const loaded = chunksIn(kept[0][0]).map((name) => name.replace(/-\w+\.cjs$/, ''));
  t.strictSame(
    loaded.filter((name) => modules.includes(name)),
    ['sql'],
  );
  t.equal(sql('SELECT 1'), 0);
  t.strictSame(compiled(cache), kept);
});

t.test(
  'an embedded server keeps its compiled code, even if it stops at once',
  ciOnly,
  async (t) => {
    const cache = await temporaryDirectory(t);
    const serve = async () => {
      const settings = {
        dataDir: await temporaryDirectory(t),
        address: `127.0.0.1:${await freePort()}`,
      };
      const script = `const { startServer } = await import(${JSON.stringify(join(scripts, '../dist/js/server.js'))});
      await (await startServer(${JSON.stringify(settings)})).stop();`;
      execFileSync(...withCache(cache, process.execPath, '--input-type=module', '-e', script));
      return compiled(cache);
    };
    const first = await serve();
    t.match(first, [[/embedded-worker-/], [/raft-worker-/]]);
    t.strictSame(await serve(), first);
  },
);

t.test('each command is the same alone as in the whole program', async (t) => {
  const out = new PassThrough();
  const terminal = { in: out, out, err: out, environment: {} };
  const { commands } = await createProgram(terminal, '0');
  for (const whole of commands.filter((one) => one.name() !== 'completion')) {
    const { commands: few } = await createProgram(terminal, '0', whole.name());
    t.ok(few.length <= 2, whole.name());
    t.equal(
      few.find((one) => one.name() === whole.name())?.helpInformation(),
      whole.helpInformation(),
    );
  }
});
