import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { sortInSteps } from '../../src/base/sort-in-steps.ts';
import { testSeed } from '../support/settings.ts';

type Item = { readonly key: number };

t.test('the result is that of the built-in sort, and no step does much of the work', (t) => {
  const random = seededRandom(testSeed);
  for (const length of [0, 1, 2048, 2049, 30_000]) {
    for (const count of [5, 3000, Number.POSITIVE_INFINITY]) {
      const items = Array.from({ length }, (_, at) => ({ key: random.int(0, 999), at }));
      const select = (item: Item) => (item.key % 7 === 0 ? undefined : item);
      let comparisons = 0;
      const compare = (one: Item, other: Item) => {
        comparisons++;
        return one.key - other.key;
      };
      const sorting = sortInSteps(items, select, compare, count);
      let [most, step] = [0, { done: false }];
      while (step.done !== true) {
        comparisons = 0;
        step = sorting.next();
        most = Math.max(most, comparisons);
      }
      const expected = items.filter(select).sort(compare).slice(0, count);
      t.ok(isDeepStrictEqual(step.value, expected), `${count} of ${length}`);
      t.ok(most <= 60_000, `${most} comparisons in a step`);
    }
  }
  t.end();
});
