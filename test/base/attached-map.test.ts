import t from 'tap';
import { AttachedMap } from '../../src/base/attached-map.ts';
import { Lifetime } from '../../src/base/lifetime.ts';

t.test('maps that share keys keep their values apart', async (t) => {
  const maps = [0, 1, 2].map(() => new AttachedMap<Lifetime, string>());
  const [key, other] = [new Lifetime(), new Lifetime()];
  maps[0].set(key, 'old');
  maps[1].set(key, 'second');
  const newest = key.attachments;
  maps[0].set(key, 'first');
  maps[2].set(other, 'third');
  const valuesOf = (one: Lifetime) => maps.map((map) => map.get(one));
  t.strictSame(valuesOf(key), ['first', 'second', undefined]);
  t.strictSame(valuesOf(other), [undefined, undefined, 'third']);
  t.equal(key.attachments, newest, 'a value that was replaced takes no room');
});
