// Plan: long 10s, covers test/plan.ts, downloads

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformSync } from 'esbuild';
import t from 'tap';
import { plansUnder } from '../../plan.ts';
import { judgesOf } from './judges.ts';
import { instrument, sampleOf } from './mutants.ts';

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

t.test("a module's own tests judge first, and then the others, cheapest first", async (t) => {
  const [first, ...others] = judgesOf('src/storage/log/segments.ts', plansUnder('test'));
  t.equal(first.name, 'test/storage/');
  const seconds = others.map((judge) => judge.seconds);
  t.strictSame(
    seconds,
    seconds.toSorted((a, b) => a - b),
  );
  t.ok(others.some(({ name }) => name.endsWith('sim/sim.test.ts')));
});
