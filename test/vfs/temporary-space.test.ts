import t from 'tap';
import { chunkBytes, endUse, newUse, TemporarySpace } from '../../src/vfs/files/temporary-space.ts';

t.test('the engines of all threads share one limit', (t) => {
  const first = newUse();
  const second = newUse(first);
  const here = new TemporarySpace(10 * chunkBytes, first);
  const there = new TemporarySpace(10 * chunkBytes, second);
  t.ok(here.take(3 * chunkBytes));
  t.ok(there.take(6 * chunkBytes + 1), 'a part of a chunk counts as a chunk');
  t.notOk(here.take(1));
  t.same(
    [here, here, there].map((space) => space.takeRefusal()),
    ['temporaryMemoryFull', undefined, undefined],
  );

  endUse(second);
  t.equal(here.usedBytes, 3 * chunkBytes, 'a thread that has ended holds nothing');
  t.ok(here.take(7 * chunkBytes));
  here.release(10 * chunkBytes);
  t.equal(there.usedBytes, 0);
  t.end();
});
