import t from 'tap';
import { conclusionOf, verdictOf } from '../../bench/lib/regress/verdict.ts';

/** The machine's speed varies between rounds, and affects all builds alike. */
const before = [100, 200, 400];
const scaled = (factor: number): number[] => before.map((figure) => figure * factor);

t.test('a figure is worse if it exceeds both copies by a tenth, and by their distance', (t) => {
  const cases = [
    [2, 1, true],
    [1.12, 1, true],
    [1.08, 1, false],
    [0.5, 1, false],
    [1.12, 1.05, false],
    [1.2, 1.05, true],
    [1.08, 0.95, false],
    [1.12, 0.95, true],
    [1.2, 0.8, false],
    [1.5, 1.3, false],
    [2, 1.3, true],
  ] as const;
  for (const [ratio, control, isWorse] of cases) {
    const verdict = verdictOf({ before, checkout: scaled(ratio), control: scaled(control) });
    t.equal(verdict.isWorse, isWorse, `${ratio} beside a control of ${control}`);
  }
  t.end();
});

t.test('one disturbed round neither makes nor hides a regression', (t) => {
  t.strictSame(verdictOf({ before, checkout: [900, 200, 400], control: before }), {
    ratio: 1,
    control: 1,
    isWorse: false,
  });
  t.strictSame(verdictOf({ before, checkout: scaled(2), control: [100, 900, 400] }), {
    ratio: 2,
    control: 1,
    isWorse: true,
  });
  t.end();
});

t.test('a figure that was zero is worse only if it is not zero now', (t) => {
  const none = { before: scaled(0), control: scaled(0) };
  t.strictSame(verdictOf({ ...none, checkout: scaled(0) }), {
    ratio: 1,
    control: 1,
    isWorse: false,
  });
  t.equal(verdictOf({ ...none, checkout: before }).isWorse, true);
  t.end();
});

t.test('a figure is listed if it is worse in two of at most three runs', (t) => {
  const worse = { ratio: 1.4, control: 1, isWorse: true };
  const noisy = { ratio: 1.4, control: 1.4, isWorse: false };
  const equal = { ratio: 1, control: 1, isWorse: false };
  const cases = [
    [[], 'run again'],
    [[equal], 'not worse'],
    [[worse], 'run again'],
    [[noisy], 'run again'],
    [[worse, worse], 'worse'],
    [[worse, equal], 'not worse'],
    [[worse, noisy], 'run again'],
    [[worse, noisy, worse], 'worse'],
    [[worse, noisy, noisy], 'not worse'],
  ] as const;
  for (const [runs, conclusion] of cases) t.equal(conclusionOf(runs), conclusion);
  t.end();
});
