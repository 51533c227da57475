// Plan: long

import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { checkRegister, type Operation } from './linearizability.ts';

const unknown = Number.POSITIVE_INFINITY;
const write = (value: number, calledAt: number, returnedAt: number): Operation => ({
  kind: 'write',
  value,
  calledAt,
  returnedAt,
});
const read = (value: number | undefined, calledAt: number, returnedAt: number): Operation => ({
  kind: 'read',
  value,
  calledAt,
  returnedAt,
});

const good: Record<string, Operation[]> = {
  'nothing happened': [],
  'one after another': [write(1, 0, 1), read(1, 2, 3), write(2, 4, 5), read(2, 6, 7)],
  'a read during a write may see either value': [
    write(1, 0, 10),
    read(undefined, 1, 2),
    read(1, 3, 4),
  ],
  'concurrent writes may happen in either order': [
    write(1, 0, 10),
    write(2, 0, 10),
    read(2, 11, 12),
    read(2, 13, 14),
  ],
  'a write without an answer may never take effect': [
    write(1, 0, 1),
    write(2, 2, unknown),
    read(1, 5, 6),
  ],
  'a write without an answer may take effect late': [
    write(1, 0, 1),
    write(2, 2, unknown),
    read(1, 5, 6),
    read(2, 7, 8),
  ],
  'a read before the first write finds nothing': [read(undefined, 0, 1), write(1, 2, 3)],
};

const bad: Record<string, Operation[]> = {
  'an old value after a newer write returned': [write(1, 0, 1), write(2, 2, 3), read(1, 4, 5)],
  'a value that was never written': [write(1, 0, 1), read(7, 2, 3)],
  'the new value, then the old one': [
    write(1, 0, 1),
    write(2, 2, 20),
    read(2, 3, 4),
    read(1, 5, 6),
  ],
  'a lost acknowledged write': [write(1, 0, 1), read(undefined, 2, 3)],
  'a write without an answer that takes effect and disappears': [
    write(1, 0, 1),
    write(2, 2, unknown),
    read(2, 5, 6),
    read(1, 7, 8),
  ],
  'two readers that disagree about the order of two writes': [
    write(1, 0, 10),
    write(2, 0, 10),
    read(1, 11, 12),
    read(2, 13, 14),
    read(1, 15, 16),
  ],
  'a value that is read before it is written': [read(1, 0, 1), write(1, 2, 3)],
};

t.test('a history whose operations can be put in order is linearizable', (t) => {
  for (const [name, history] of Object.entries(good)) {
    t.equal(checkRegister(history, undefined), 'linearizable', name);
  }
  t.end();
});

t.test('a history whose operations have no possible order is not linearizable', (t) => {
  for (const [name, history] of Object.entries(bad)) {
    t.equal(checkRegister(history, undefined), 'not linearizable', name);
  }
  t.end();
});

t.test('the history of a real register is linearizable until one wrong read is added', (t) => {
  const wrong: string[] = [];
  for (let seed = 1; seed <= 50; seed++) {
    const history = realHistory(seed);
    if (checkRegister(history, undefined) !== 'linearizable') wrong.push(`seed ${seed}: good`);
    const spoiled = [...history, read(-1, 1e9, 1e9 + 1)];
    if (checkRegister(spoiled, undefined) !== 'not linearizable') wrong.push(`seed ${seed}: bad`);
  }
  t.strictSame(wrong, []);
  t.end();
});

/**
 * Generates a linearizable history, in which each operation takes effect at a random instant
 * between its call and its return.
 */
function realHistory(seed: number): Operation[] {
  const random = seededRandom(seed);
  const planned = Array.from({ length: 60 }, (_, number) => {
    const calledAt = random.int(0, 1200);
    const effectAt = calledAt + random.int(1, 60);
    return {
      number,
      calledAt,
      effectAt,
      returnedAt: effectAt + random.int(1, 60),
      isWrite: random.int(0, 2) === 0,
    };
  }).sort((a, b) => a.effectAt - b.effectAt);
  let value: number | undefined;
  return planned.map(({ number, calledAt, returnedAt, isWrite }) => {
    if (!isWrite) return read(value, calledAt, returnedAt);
    value = number;
    return write(number, calledAt, random.int(0, 9) === 0 ? unknown : returnedAt);
  });
}
