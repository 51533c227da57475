import t from 'tap';
import { Ledger } from './ledger.ts';
import { trendsOf } from './resources.ts';

t.test('the ledger notices each way in which a database can be wrong', async (t) => {
  const ledger = new Ledger();
  ledger.begin('a', 'stored', 10).write.acknowledgedAtMs = 20;
  ledger.begin('a', 'in doubt', 10);
  ledger.begin('a', 'refused', 10).write.isRefused = true;
  ledger.begin('a', 'late', 30).write.acknowledgedAtMs = 40;
  const problems = (refs, atMs?) => ledger.problemsOf('a', refs, atMs);
  t.strictSame(problems(['stored', 'late']), []);
  t.strictSame(problems(['stored', 'in doubt', 'late']), []);
  t.strictSame(problems(['late']), ['a: 1 acknowledged, but missing (stored)']);
  t.strictSame(problems(['stored', 'late', 'late']), ['a: 1 stored twice (late)']);
  t.strictSame(problems(['stored', 'late', 'other']), ['a: 1 never written (other)']);
  t.strictSame(problems(['stored', 'late', 'refused']), ['a: 1 refused, but stored (refused)']);
  t.strictSame(problems(['stored', 'late'], 25), ['a: 1 written later (late)']);
  t.strictSame(problems([], 25), ['a: 1 acknowledged, but missing (stored)']);
  for (const refs of [['stored'], ['stored', 'late']]) t.strictSame(problems(refs, 35), []);
});

t.test(
  'a leak in the second half is growth, but a warm-up, a sawtooth or more data is not',
  async (t) => {
    const grows = (memoryAt, dataAt = (_) => 10) => {
      const samples = Array.from({ length: 120 }, (_, atMs) => [
        { atMs, resource: 'memory', line: 'server', value: memoryAt(atMs) },
        { atMs, resource: 'stored', line: 'data', value: dataAt(atMs) },
      ]).flat();
      return trendsOf(samples, 120).some((trend) => trend.grows);
    };
    const rising = (at) => 200 + at;
    t.ok(grows(rising));
    t.notOk(grows(rising, rising));
    t.notOk(grows((at) => Math.min(200, 4 * at)));
    t.notOk(grows((at) => 200 + 10 * (at % 7)));
  },
);
