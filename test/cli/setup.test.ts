// Plan: long

import { spawn } from 'node:child_process';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { outcomeOf } from '../support/built-program.ts';
import { outside } from '../support/outside.ts';

const root = join(import.meta.dirname, '../..');
/** The source files that a build needs besides src/cli/main.ts. */
const modules: string[] = Object.values((await import(join(root, 'scripts/build.mjs'))).modules);
const main = (greeting: string): string =>
  `export async function main(): Promise<void> { process.stdout.write('${greeting}\\n'); }\n`;

/**
 * Creates a checkout with one program and otherwise empty modules. It includes the npm packages
 * unless `packages` is false.
 */
function checkout(t: Test, packages = true): string {
  const directory = t.testdir({
    src: { cli: { 'main.ts': main('one') } },
    tools: {},
  });
  for (const path of [...modules, 'src/archive/store/amazon.ts']) {
    mkdirSync(join(directory, dirname(path)), { recursive: true });
    writeFileSync(join(directory, path), 'export {};\n');
  }
  for (const path of ['bin', 'scripts', 'package.json', 'package-lock.json', 'tsconfig.json']) {
    cpSync(join(root, path), join(directory, path), { recursive: true });
  }
  symlinkSync('/usr/bin/flock', join(directory, 'tools/flock'));
  if (packages) symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'));
  return directory;
}

/** Adds a shell script to the checkout's `tools` directory, which `run` puts on the PATH. */
function tool(directory: string, name: string, script: string): void {
  const path = join(directory, 'tools', name);
  writeFileSync(path, `#!/bin/sh\n${script}\n`);
  chmodSync(path, 0o755);
}

interface Ended {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

/**
 * Runs a checkout's executable or another script. The only programs available to it are Node.js and
 * those in `tools`.
 */
function run(directory: string, args: string[] = [], script = 'bin/dqlited'): Promise<Ended> {
  const tools = join(directory, 'tools');
  const child = spawn(...outside(process.execPath, [join(directory, script), ...args]), {
    env: { PATH: `${tools}:/usr/bin/env-only`, HOME: directory },
  });
  return outcomeOf(child);
}

t.test('a checkout is built once, even if two processes start at the same time', async (t) => {
  const directory = checkout(t);

  const both = await Promise.all([run(directory), run(directory)]);
  const stamp = join(directory, 'dist/.stamp');
  const builtAt = statSync(stamp).mtimeMs;
  const again = await run(directory);

  t.strictSame(
    both.map(({ code, out }) => ({ code, out })),
    [
      { code: 0, out: 'one\n' },
      { code: 0, out: 'one\n' },
    ],
  );
  t.equal(both.map(({ err }) => err).join(''), 'dqlited: compiling src/\n');
  t.strictSame(again, { code: 0, out: 'one\n', err: '' });
  t.equal(statSync(stamp).mtimeMs, builtAt);

  writeFileSync(join(directory, 'src/cli/main.ts'), main('two'));
  t.strictSame(await run(directory), {
    code: 0,
    out: 'two\n',
    err: 'dqlited: compiling src/\n',
  });
});

t.test('missing packages are installed with npm', async (t) => {
  const directory = checkout(t, false);
  tool(
    directory,
    'npm',
    `echo "npm $*" >&2; /bin/ln -s ${join(root, 'node_modules')} node_modules`,
  );

  const { code, err } = await run(directory);

  t.equal(code, 0);
  t.match(
    err,
    /^dqlited: installing packages \(npm install\)\nnpm install --no-save --include=dev .*\ndqlited: compiling src/,
  );
});

t.test('a failed step of the set-up is reported in one line, with exit code 1', async (t) => {
  const directory = checkout(t, false);
  tool(directory, 'npm', 'exit 1');

  const { code, out, err } = await run(directory);

  t.match({ code, out }, { code: 1, out: '' });
  t.match(err, /dqlited: npm install .*failed, see above\n$/);
  t.notMatch(err, /\n {4}at /);
});

/**
 * Creates a checkout with a fake native addon. Building the addon takes a moment, and appends a
 * line to the file `builds` so that tests can count the builds. It does not finish while the file
 * `hold` exists.
 */
function checkoutWithAddon(t: Test, exitCode = 0): string {
  const directory = checkout(t);
  cpSync(join(root, 'native-aio/package.json'), join(directory, 'native-aio/package.json'));
  const build = `
    import { appendFileSync, existsSync, writeFileSync } from 'node:fs';
    appendFileSync('builds', 'begun\\n');
    do await new Promise((resolve) => setTimeout(resolve, 300));
    while (existsSync('hold'));
    if (${exitCode} === 0) writeFileSync('native-aio.test.node', '');
    process.exit(${exitCode});`;
  writeFileSync(join(directory, 'native-aio/build.mjs'), build);
  const load = `
    const isThere = require('node:fs').existsSync(__dirname + '/prebuilt');
    module.exports = isThere ? { addon: {} } : { reason: 'not there' };`;
  writeFileSync(join(directory, 'native-aio/index.js'), load);
  return directory;
}

function builds(directory: string): number {
  const path = join(directory, 'native-aio/builds');
  return existsSync(path) ? readFileSync(path, 'utf8').split('\n').length - 1 : 0;
}

async function untilBuilt(directory: string): Promise<void> {
  const stamp = join(directory, 'native-aio/.addon-stamp');
  while (!statSync(stamp, { throwIfNoEntry: false })?.size) await setTimeout(10);
}

t.test('a server does not wait for the addon, which is built once beside it', async (t) => {
  const directory = checkoutWithAddon(t);
  tool(directory, 'cargo', 'exit 0');
  await run(directory);
  t.equal(builds(directory), 0, 'only a server needs the addon');

  writeFileSync(join(directory, 'native-aio/native-aio.test.node'), 'of other sources');
  const hold = join(directory, 'native-aio/hold');
  writeFileSync(hold, '');
  const both = await Promise.all([run(directory, ['start']), run(directory, ['start'])]);

  t.notOk(existsSync(join(directory, 'native-aio/native-aio.test.node')));
  rmSync(hold);
  const news =
    'dqlited: building the addon in the background: this server runs without it, and the next start will use it\n';
  // If the two starts did not succeed as expected, no background build is running, so return
  // instead of waiting for one.
  if (!t.strictSame(both, Array(2).fill({ code: 0, out: 'one\n', err: news }))) return;
  await untilBuilt(directory);
  t.equal(builds(directory), 1);
  t.equal((await run(directory, ['start'])).err, '');

  writeFileSync(join(directory, 'native-aio/Cargo.toml'), 'changed');
  t.equal((await run(directory, ['start'])).err, news, 'changed sources are built again');
  // Wait for that build, which would otherwise write to the directory while it is being removed.
  await run(directory, [], 'scripts/setup.mjs');
});

t.test('a server says that its addon is being built, and does not ask for cargo', async (t) => {
  const directory = checkoutWithAddon(t);
  tool(directory, 'cargo', 'exit 0');
  const loader = join(directory, 'native-aio/index.js');
  cpSync(join(root, 'native-aio/index.js'), loader);
  const reason = `createRequire(import.meta.url)(${JSON.stringify(loader)}).reason`;
  writeFileSync(
    join(directory, 'src/cli/main.ts'),
    `import { createRequire } from 'node:module';
      export async function main(): Promise<void> { process.stdout.write(${reason}); }`,
  );
  t.match((await run(directory, ['start'])).out, /^the addon .* is being built/);
  await untilBuilt(directory);
});

t.test('whoever needs the addon waits until it is built', async (t) => {
  const directory = checkoutWithAddon(t);
  tool(directory, 'cargo', 'exit 0');
  await run(directory, ['start']);

  t.equal((await run(directory, [], 'scripts/setup.mjs')).code, 0);

  t.ok(existsSync(join(directory, 'native-aio/native-aio.test.node')));
  t.equal(builds(directory), 1);
});

t.test('a prebuilt addon is taken as it is', async (t) => {
  const directory = checkoutWithAddon(t);
  tool(directory, 'cargo', 'exit 0');
  writeFileSync(join(directory, 'native-aio/prebuilt'), '');

  t.equal((await run(directory, ['start'])).err, 'dqlited: compiling src/\n');
  t.equal((await run(directory, [], 'scripts/setup.mjs')).err, '');
  t.equal(builds(directory), 0);
});

t.test('servers run without the addon where cargo is missing or fails', async (t) => {
  const directory = checkoutWithAddon(t, 1);
  t.match((await run(directory, ['start'])).err, /cargo not found: servers run without the addon/);
  t.equal((await run(directory, ['start'])).err, '');

  tool(directory, 'cargo', 'exit 0');
  const failed = await run(directory, [], 'scripts/setup.mjs');
  t.equal(failed.code, 0);
  t.match(failed.err, /building the addon[\s\S]*the addon cannot be built, see above/);
  const again = await run(directory, ['start']);
  t.equal(again.code, 0);
  t.match(again.err, /^dqlited: the addon could not be built: see [^\n]+ to try again\n$/);
  t.equal(builds(directory), 1, 'it is not tried again');
});

t.test('an installed package needs no set-up', async (t) => {
  const { files } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  t.ok(
    ['bin', 'dist/js'].every((path) => files.includes(path)),
    'both are packed',
  );
  const directory = t.testdir({
    'package.json': '{"type":"module"}',
    tools: {},
    dist: { js: { 'main.cjs': `exports.main = () => process.stdout.write('packed\\n');` } },
  });
  cpSync(join(root, 'bin'), join(directory, 'bin'), { recursive: true });

  t.strictSame(await run(directory), { code: 0, out: 'packed\n', err: '' });
});

t.test('an installation with missing files fails with one line', async (t) => {
  const directory = t.testdir({ 'package.json': '{"type":"module"}', tools: {} });
  cpSync(join(root, 'bin'), join(directory, 'bin'), { recursive: true });

  const { code, err } = await run(directory);
  t.equal(code, 1);
  t.match(err, /^dqlited: the installation is not complete: [^\n]+\n$/);
});
