// Plan: long, downloads

import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformSync } from 'esbuild';
import t from 'tap';
import { plansUnder } from '../../plan.ts';
import { isNightly } from '../../support/settings.ts';
import { judgesInProcess, judgesOf } from './judges.ts';
import { instrument, sampleOf } from './mutants.ts';
import { recordedSurvivors } from './survivors.ts';

const code = `export function f(a: number, b: boolean, c: boolean) {
  if (a > 1 && b && c) return 'é';
  if (a > 1 && b && c) return 2;
}`;
const mutantsOf = async (file, text) => (await instrument(file, text)).mutants;
const idsOf = (mutants) => mutants.map(({ id }) => id);

t.test('an id is unique, survives a shift of its line, and changes with the line', async (t) => {
  const before = idsOf(await mutantsOf('a.ts', code));
  t.equal(new Set(before).size, before.length);
  t.strictSame(idsOf(await mutantsOf('a.ts', `// A comment.\n\n${code}`)), before);
  const edited = await mutantsOf('a.ts', code.replace('return 2', 'return 3'));
  const keptLines = edited
    .filter(({ id }) => before.includes(id))
    .map(({ firstLine }) => firstLine);
  t.strictSame(new Set(keptLines), new Set([2]));
});

t.test('a replacement keeps the structure of the expression around it', async (t) => {
  const mutants = await mutantsOf('a.ts', code);
  const mutant = mutants.findLast(({ fault }) => fault === 'a > 1 && b -> a > 1 || b');
  t.equal(mutant.firstLine, 3);
  t.equal(mutant.source().split('\n')[2], '  if ((a > 1 || b) && c) return 2;');
});

t.test('the mutants of real code compile, and a seed draws the same sample', async (t) => {
  const file = 'src/raft/election.ts';
  const text = readFileSync(join(import.meta.dirname, '../../..', file), 'utf8');
  const mutants = await mutantsOf(file, text);
  t.ok(mutants.length > 20);
  for (const mutant of mutants) transformSync(mutant.source(), { loader: 'ts' });
  t.notOk(mutants.some((mutant) => mutant.source() === text));
  const sample = idsOf(sampleOf(mutants, 7, 10));
  t.strictSame(idsOf(sampleOf(mutants.toReversed(), 7, 10)), sample);
  t.notSame(idsOf(sampleOf(mutants, 8, 10)), sample);
});

t.test('assertions and log calls have no mutants', async (t) => {
  const text = `export function f(a, logger) {
  assert(a > 1, 'a is large');
  logger.warn({ a: a + 1 }, 'a is used');
  return a - 1;
}`;
  const faults = (await mutantsOf('a.ts', text)).map(({ fault }) => fault);
  t.strictSame(faults.slice(1), ['a - 1 -> a + 1']);
});

t.test('each test of a module judges in one of the two stages', async (t) => {
  const file = 'src/storage/log/segments.ts';
  const plans = ['storage', 'suites/sim', 'suites/durability'].flatMap((name) =>
    plansUnder(`test/${name}`),
  );
  const first = plans.filter(judgesInProcess).map((plan) => plan.file);
  const second = judgesOf(file, plans).flatMap(({ files }) => files);
  t.ok(first.includes('test/suites/sim/sim.test.ts'));
  t.ok(second.includes('test/suites/durability/kill.test.ts'));
  const neither = plans.filter(({ file }) => first.includes(file) === second.includes(file));
  t.strictSame(
    neither.filter(({ kind }) => kind !== 'nightly').map(({ file }) => file),
    ['test/suites/sim/planted-bugs.test.ts'],
  );
});

function mutate(tests: string) {
  // The budget fits every test, so that the machine's speed does not decide the result.
  const args = ['src/raft/quorum.ts', '--count', '5', '--budget', '9999', '--tests', tests];
  const script = join(import.meta.dirname, 'run.ts');
  return spawnSync(process.execPath, ['--import=tsx', script, ...args], { encoding: 'utf8' });
}

t.test('the command kills what a test notices', async (t) => {
  // The command first runs every test that it is given, to record what that test reaches.
  const judged = mutate(isNightly ? '^test/raft/' : '^test/raft/(admission|leading|units)\\.');
  t.match(judged.stdout, /^killed .*\n +by test\/raft\//m);
  t.equal(judged.status, 0);
});

t.test('the command reports what no test notices', async (t) => {
  const unjudged = mutate('^test/vfs/page-source');
  t.match(unjudged.stdout, /^0 killed, [1-5] survived/m);
  t.equal(unjudged.status, 1);
});

t.test('every recorded survivor has a reason', async (t) => {
  const survivors = recordedSurvivors();
  t.ok(survivors.length > 0);
  t.strictSame(
    survivors.filter(({ reason }) => !reason),
    [],
  );
});
