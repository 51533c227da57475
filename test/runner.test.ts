// Plan: long

import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { oldestNodeVersion, shippedNodeVersion } from '../scripts/packages/node-releases.mjs';
import { releaseObstacle, testedCommit, writeRecord } from '../scripts/runner/passed-runs.mjs';
import { temporaryDirectory } from './support/daemon.ts';
import { outside } from './support/outside.ts';
import { until } from './support/until.ts';

const runner = join(import.meta.dirname, '../scripts/test.mjs');
const compiled = join(import.meta.dirname, '../node_modules/.cache/compiled');
const tapBundle = join(compiled, 'node_modules/@tapjs/bundle.mjs');

/** Runs `npm test` on one file, in which `t` is the root test. */
async function run(
  t: Test,
  body: string,
  ci: '' | '1',
  nightly: '' | '1' = '',
  variables = ['TEST_SEED='],
) {
  const cwd = await temporaryDirectory(t);
  const file = join(cwd, 'one.test.mjs');
  writeFileSync(file, `import t from '${tapBundle}';\n${body}`);
  const command = outside('env', [
    `CI=${ci}`,
    `NIGHTLY=${nightly}`,
    ...variables,
    process.execPath,
    runner,
    file,
  ]);
  const { status, stdout } = spawnSync(...command, { cwd, encoding: 'utf8' });
  const log = readFileSync(join(cwd, 'test.log'), 'utf8');
  return { status, stdout, log, total: stdout.trimEnd().split('\n').at(-1) };
}

t.test('a file that would pass the second time fails the run', async (t) => {
  const body = `import { existsSync, writeFileSync } from 'node:fs';
    const mark = new URL('mark', import.meta.url);
    t.ok(existsSync(mark));
    writeFileSync(mark, '');`;
  const { status, total, log } = await run(t, body, '1');
  t.strictSame([status, total], [1, '0 passed, 1 failed']);
  t.match(log, /# Times.*\n( +\d+\.\d s){2} {2}.*one\.test\.mjs/);
});

t.test('a failure prints the command that repeats it, with its seed and settings', async (t) => {
  const settings = join(compiled, 'test/support/settings.mjs');
  const body = `import { numberSetting, testSeed } from '${settings}';
      t.fail('seed ' + testSeed + ' in ' + numberSetting('ROUNDS', 1) + ' rounds');`;
  const given = await run(t, body, '1', '', ['TEST_SEED=7', 'ROUNDS=3']);
  t.match(given.stdout, 'seed 7 in 3 rounds');
  t.match(given.stdout, /To repeat it: TEST_SEED=7 ROUNDS=3 \.ci\/run \S+one\.test\.mjs\n/);
  const nightly = await run(t, body, '1', '1');
  t.match(nightly.stdout, /seed (\d{7,}) in 1 rounds.*To repeat it: TEST_SEED=\1 \.ci\/nightly /s);
});

t.test('a skip counts as a skip, and fails CI unless it is listed', async (t) => {
  const body = `t.pass('runs');
    t.test('outer', async (t) => t.pass('inner', { skip: 'a tool is missing' }));`;
  t.match(await run(t, body, ''), { status: 0, total: /^1 passed, 0 failed, 1 skipped$/ });
  t.match(await run(t, body, '1'), {
    status: 1,
    total: /^1 passed, 1 failed$/,
    stdout: 'allows no skip of "inner": a tool is missing',
  });
});

t.test('a file that ends before its first test fails the run', async (t) => {
  t.match(await run(t, 'process.exit(0);', ''), { status: 1, total: /^0 passed, 1 failed$/ });
});

t.test('an uncaught error fails the test that is running, and the rest still run', async (t) => {
  const head = `const forever = (t) => new Promise((resolve) => t.teardown(clearTimeout.bind(null, setTimeout(resolve, 9e5))));`;
  const strays = [
    "setTimeout(() => { throw new Error('stray'); })",
    "Promise.reject(new Error('stray'))",
  ];
  for (const stray of strays) {
    const body = `${head}
      t.test('faulty', (t) => { ${stray}; return forever(t); });
      t.test('next', async (t) => t.pass('runs'));`;
    const { log, status, total } = await run(t, body, '');
    t.strictSame([status, total], [1, '1 passed, 1 failed'], stray);
    t.match(log, /not ok 1 - stray.*\nnot ok 1 - faulty.*\nok 2 - next/s);
  }
  for (const body of [
    "t.pass('runs'); throw new Error('stray');",
    "t.pass('runs'); t.end(); setTimeout(() => { throw new Error('stray'); }, 50);",
  ]) {
    t.match(await run(t, `${head}\n${body}`, ''), { status: 1, stdout: /stray/ }, body);
  }
});

t.test('a stack trace refers to the TypeScript source', async (t) => {
  const root = join(import.meta.dirname, '..');
  const body = `import { assert } from '${root}/node_modules/.cache/compiled/src/base/assert.mjs';
    t.test('throws', async () => assert(false, 'a bug'));`;
  const { stdout } = await run(t, body, '');
  const line = Number(/\(src\/base\/assert\.ts:(\d+):\d+\)/.exec(stdout)?.[1]);
  const source = readFileSync(join(root, 'src/base/assert.ts'), 'utf8').split('\n');
  t.match(source[line - 1], 'throw', 'the frame is the line that throws', { stdout });
});

t.test('an interrupt ends the files that run', async (t) => {
  const cwd = await temporaryDirectory(t);
  const file = join(cwd, 'one.test.mjs');
  writeFileSync(
    file,
    `import { writeFileSync } from 'node:fs';
    const write = (name) => writeFileSync(new URL(name, import.meta.url), '');
    process.prependListener('SIGINT', () => {
      write('interrupted');
      process.exit(1);
    });
    setTimeout(() => {}, 120_000);
    write('begun');`,
  );
  const child = spawn(...outside(process.execPath, [runner, file]), { cwd, stdio: 'ignore' });
  t.teardown(() => child.kill());
  const untilWritten = (name: string) =>
    until(
      () => existsSync(join(cwd, name)),
      () => `the test file writes "${name}"`,
    );
  await untilWritten('begun');
  child.kill('SIGINT');
  t.strictSame(await once(child, 'exit'), [null, 'SIGINT']);
  await untilWritten('interrupted');
});

t.test('a release needs a commit that has passed both complete runs', async (t) => {
  const cwd = await temporaryDirectory(t);
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@example.com'];
  const git = (...args) => execFileSync('git', [...author, ...args], { cwd, stdio: 'pipe' });
  const commit = () => {
    git('add', '.');
    git('commit', '--no-gpg-sign', '--message', 'test');
  };
  const record = (run, isComplete, passedOn = testedCommit(cwd)) =>
    writeRecord(cwd, run, {
      commit: testedCommit(cwd),
      seed: 1,
      passed: { a: passedOn },
      isComplete,
    });
  git('init');
  writeFileSync(join(cwd, '.gitignore'), 'node_modules\n');
  commit();
  record('run', true);
  t.match(releaseObstacle(cwd), 'must first pass .ci/nightly in');
  record('nightly', true);
  t.equal(releaseObstacle(cwd), undefined);
  record('run', false);
  t.match(releaseObstacle(cwd), 'must first pass .ci/run in');
  const earlier = testedCommit(cwd);
  writeFileSync(join(cwd, 'change'), '');
  t.match(releaseObstacle(cwd), 'commit the changes first');
  commit();
  t.match(releaseObstacle(cwd), 'must first pass .ci/run and .ci/nightly');

  record('run', true, earlier);
  record('nightly', true, earlier);
  t.match(releaseObstacle(cwd), 'must first pass .ci/run in', 'only the nightly may span commits');
  record('run', true);
  t.equal(releaseObstacle(cwd), undefined);
  record('nightly', true, 'uncommitted');
  t.match(releaseObstacle(cwd), 'must first pass .ci/nightly in');
});

t.test('the tested releases of Node.js are those of package.json and the image', async (t) => {
  const read = (name) => readFileSync(join(import.meta.dirname, '..', name), 'utf8');
  t.equal(`${JSON.parse(read('package.json')).engines.node}.0`, `>=${oldestNodeVersion}`);
  t.match(read('Dockerfile'), `/node:${Number.parseInt(shippedNodeVersion, 10)}-`);
});
