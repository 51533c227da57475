import t from 'tap';
import { affectedTests } from '../scripts/runner/affected.ts';
import { jobsAt, shuffled, startingPoint } from '../scripts/runner/jobs.ts';
import { byFile, expectedSeconds, muchSlower } from '../scripts/runner/times.ts';
import { planOf, plansUnder } from './plan.ts';

const plans = plansUnder('test');
const ownNode = process.versions.node;
const jobsOf = (path, size) => jobsAt(`${import.meta.dirname}/${path}`, size, ['1', ownNode]).jobs;
const namesOf = (path, size) => jobsOf(path, size).map(({ name }) => name);
const filesOf = (size) => [...new Set(jobsOf('.', size).map(({ plan }) => plan.file))];

t.test('CI runs every file but at most twenty, and the nightly run leaves out none', async (t) => {
  const inCi = filesOf('full');
  const omitted = plans.filter(({ file }) => !inCi.includes(file));
  t.ok(omitted.length <= 20, `${omitted.length} files are left to the nightly run`);
  for (const { file, nightlyReason } of omitted) t.ok(nightlyReason, `${file} gives a reason`);
  t.equal(filesOf('nightly').length, plans.length);
});

t.test('a file becomes one job for each part and each release of Node.js', async (t) => {
  const sim = 'suites/sim/sim.test.ts';
  t.strictSame(namesOf(sim, 'full'), [`test/${sim}`]);
  t.equal(namesOf(sim, 'nightly').length, planOf(`test/${sim}`).parts);
  t.strictSame(namesOf(`${sim}:2`, 'nightly'), [`test/${sim}:2`]);
  t.throws(() => namesOf(`${sim}:99`, 'nightly'), /has no part 99/);
  const tls = 'security/tls/tls.test.ts';
  t.strictSame(namesOf(tls, 'short'), [`test/${tls}`]);
  const versionsOf = (path, size) => jobsOf(path, size).map(({ nodeVersion }) => nodeVersion);
  t.strictSame(namesOf(tls, 'full'), [`test/${tls} on Node.js 1`]);
  t.strictSame(versionsOf(tls, 'nightly'), ['1', ownNode]);
  t.strictSame(versionsOf('security/tls/resumption.test.ts', 'full'), ['1', ownNode], 'if short');
});

t.test('CI repeats the tagged files on sqlite-full, and the nightly whole suites', async (t) => {
  const enginesOf = (path, size) => jobsOf(path, size).map(({ engine }) => engine);
  const both = [undefined, 'sqlite-full'];
  t.strictSame(enginesOf('gateway/virtual-tables.test.ts', 'short'), [undefined]);
  t.strictSame(enginesOf('gateway/virtual-tables.test.ts', 'full'), both);
  t.strictSame(enginesOf('gateway/kill.test.ts', 'full'), [undefined]);
  t.strictSame(enginesOf('gateway/kill.test.ts', 'nightly'), both);
  t.strictSame(enginesOf('raft/paper.test.ts', 'nightly'), [undefined]);
});

t.test('a tag is read clause by clause, and a mistake in it is an error', async (t) => {
  const read = (tag) => planOf('test/raft/a.test.ts', `// Plan: ${tag}\n`);
  t.strictSame(read('nightly "needs QEMU", parts 3, may-skip "no, never", alone'), {
    file: 'test/raft/a.test.ts',
    kind: 'nightly',
    nightlyReason: 'needs QEMU',
    parts: 3,
    traits: new Set(['alone']),
    allowedSkips: ['no, never'],
  });
  t.equal(read('long').kind, 'long');
  t.equal(planOf('test/raft/a.test.ts', '').kind, 'short');
  for (const tag of ['long 5s', 'nightly', 'long, nightly "why"', 'parts 0', 'covers src/raft']) {
    t.throws(() => read(tag), /is not a valid clause/, tag);
  }
});

t.test('which runs continue the last one', async (t) => {
  const last = { commit: 'a', seed: 77, passed: { one: 'a', two: 'a' }, isComplete: false };
  const kept = { seed: 77, passed: last.passed };
  const start = (request, record = last) =>
    startingPoint(record, { size: 'nightly', commit: 'a', repeated: [], ...request });
  const isNew = ({ seed, passed }) => seed !== 77 && Object.keys(passed).length === 0;

  t.strictSame(start({}), kept, 'an unfinished nightly run of the same commit');
  t.ok(isNew(start({}, { ...last, isComplete: true })), 'not a finished one');
  t.ok(isNew(start({ commit: 'b' })), 'not one of another commit');
  t.ok(isNew(start({ commit: undefined })), 'not with uncommitted changes');
  t.strictSame(start({ seed: 5 }), { seed: 5, passed: {} }, 'not with another seed');
  t.strictSame(start({ size: 'full' }), { seed: 1, passed: {} }, 'not a CI run');

  t.strictSame(start({ size: 'full', commit: 'b', continues: true }), kept, 'any, on request');
  t.strictSame(start({ continues: true, repeated: [{ name: 'one' }] }).passed, { two: 'a' });
  t.throws(() => start({ continues: true, seed: 5 }), /had TEST_SEED=77/);
  t.throws(() => startingPoint(undefined, { size: 'full', continues: true }), /no record/);
});

t.test('the table of times orders the files, and names those that are much slower', async (t) => {
  const times = (list) =>
    byFile(list.map((s, at) => ({ file: `${at}`, cpuSeconds: s, seconds: s })));
  const expected = (file) => expectedSeconds([{ plan: { file, kind: 'long' } }], times([50, 5]));
  t.ok(expected('0') > expected('new') && expected('new') > expected('1'));
  t.strictSame(muchSlower(times([20, 14, 3, 99]), times([10, 10, 1])), [
    '0: 20.0 s of CPU instead of 10.0 s',
  ]);
  const slowMachine = muchSlower(times([40, ...Array(20).fill(20)]), times(Array(21).fill(10)));
  t.strictSame(slowMachine, ['0: 40.0 s of CPU instead of 20.0 s']);
  // Compare strings, because tap computes a diff of unequal lists even when it expects them.
  const order = (seed) => JSON.stringify(shuffled(plans, seed));
  t.equal(order(1), order(1));
  t.not(order(1), order(2));
});

t.test('a change selects the tests that import it, mirror it or name its command', async (t) => {
  const modules = Object.entries({
    'src/a/a.ts': '',
    'src/b/b.ts': "import type { A } from '../a/a.ts';",
    'src/cli/commands/top.ts': "import { a } from '../../a/a.ts';",
    'src/cli/program.ts': "import('./commands/top.ts');",
    'test/a/a.test.ts': '',
    'test/b/b.test.ts': "import '../../src/cli/program.ts'; read('../fixtures/b');",
    'test/c/c.test.ts': "dqlited(['top']);",
  });
  const names = (path) =>
    [...affectedTests([path], new Map(modules))].map((one) => one[5]).join('');
  t.strictSame(
    ['src/a/a.ts', 'src/b/b.ts', 'test/fixtures/b/x', 'test/c/c.py', 'package.json'].map(names),
    ['ac', 'b', 'b', 'c', 'abc'],
  );
});
