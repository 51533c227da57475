import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { daemonCommand, temporaryDirectory } from '../support/daemon.ts';
import { outside } from '../support/outside.ts';
import { freePort, startServer } from '../support/server-process.ts';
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
  t.equal(kept.length, 3, 'one file for each part');
  t.equal(run(out), first);
  t.strictSame(compiled(out), kept, 'the second run needs no new ones');
  for (const [path] of kept) {
    const bytes = readFileSync(path);
    bytes.writeUInt8(bytes.readUInt8(bytes.length - 9) ^ 1, bytes.length - 9);
    writeFileSync(path, bytes);
  }
  t.equal(run(out), first, 'V8 would run damaged code, or end the process');
  t.notSame(compiled(out), kept, 'damaged files are replaced');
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

t.test("a server's next start accepts the compiled code of both its threads", async (t) => {
  // The runner's copy of the program changes a V8 flag while it starts.
  const command = join(scripts, '../bin/dqlited');
  const cache = await temporaryDirectory(t);
  const ofChunk = (name: string) => compiled(cache).find(([path]) => path.includes(`/${name}-`));
  /** Runs a server until it has saved the main thread's code, which it does after Raft's. */
  const serve = async () => {
    const directory = await temporaryDirectory(t);
    const start = daemonCommand({ command, directory, port: await freePort() });
    const server = await startServer({ ...start, environment: { CACHE_DIRECTORY: cache } });
    await until(
      () => ofChunk('run-daemon') !== undefined,
      () => 'the code is saved',
    );
    await server.stop();
    return compiled(cache);
  };
  const first = await serve();
  t.ok(ofChunk('raft-worker'));
  const [removed] = ofChunk('run-daemon');
  rmSync(removed);
  const others = (files) => files.filter(([path]) => path !== removed);
  t.strictSame(others(await serve()), others(first), 'no other file is written again');
});
