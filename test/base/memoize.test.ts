import t from 'tap';
import { memoize } from '../../src/base/memoize.ts';

t.test('each result is computed once', async (t) => {
  const boxed = memoize((key) => ({ key }));
  const first = boxed('a');
  t.same(boxed('b'), { key: 'b' });
  t.equal(boxed('a'), first);
});

t.test('neither long keys nor many keys make the cache grow without bound', async (t) => {
  const boxed = memoize((key) => ({ key }));
  const long = 'x'.repeat(1000);
  t.not(boxed(long), boxed(long));
  const first = boxed('a');
  for (let i = 0; i < 2000; i++) boxed(String(i));
  t.not(boxed('a'), first);
});
