import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { SortedNames } from '../../src/base/sorted-names.ts';
import { testSeed } from '../support/settings.ts';

t.test('names come in order from any point, as the set grows and empties', (t) => {
  const random = seededRandom(testSeed);
  const [names, model] = [new SortedNames(), new Set<string>()];
  const check = (): void => {
    for (const first of ['', String(random.int(0, 9999)), 'z']) {
      const wanted = [...model].filter((name) => name >= first).sort();
      t.equal([...names.from(first)].join(), wanted.join());
    }
  };
  for (let step = 1; step <= 10_000; step++) {
    const name = String(random.int(0, 9999));
    const action = model.has(name) ? 'delete' : 'add';
    for (const set of [names, model]) set[action](name);
    if (step % 2500 === 0) check();
  }
  for (const name of model) {
    names.delete(name);
    model.delete(name);
    if (model.size % 1000 === 0) check();
  }
  t.end();
});

t.test('a reader meets each lasting name once, however the set changes', (t) => {
  const names = new SortedNames();
  const lasting = Array.from({ length: 2000 }, (_, index) => `${1000 + index}`);
  for (const name of lasting) for (const one of [name, `${name} doomed`]) names.add(one);
  const seen: string[] = [];
  for (const name of names.from('')) {
    if (name.includes(' ')) continue;
    seen.push(name);
    names.delete(`${name} doomed`);
    for (const early of ['0 a', '0 b']) names.add(`${early} ${name}`);
  }
  t.equal(seen.join(), lasting.join());
  t.end();
});
