import t from 'tap';
import { violationsOf } from './check.ts';
import type { Step, Transaction } from './history.ts';

const append = (list: number, value: number): Step => ({ kind: 'append', list, value });
const read = (list: number, ...values: number[]): Step => ({ kind: 'read', list, values });

let now = 0;

/** Returns transactions that all run concurrently. */
function atOnce(...all: Step[][]): Transaction[] {
  now += 10;
  return all.map((steps) => ({ outcome: 'committed', begunAt: now, endedAt: now + 9, steps }));
}

function afterwards(...steps: Step[]): Transaction[] {
  return atOnce(steps);
}

t.test('histories that have an order', async (t) => {
  t.strictSame(violationsOf([]), []);
  t.strictSame(
    violationsOf([
      ...atOnce([append(1, 1), read(1, 1)], [read(1), append(2, 2)], [read(2, 2), read(1, 1)]),
      ...afterwards(read(1, 1), read(2, 2)),
    ]),
    [],
  );
});

t.test('a write without a response may have happened, also late', async (t) => {
  const lost: Transaction = { outcome: 'unknown', begunAt: 0, endedAt: 1, steps: [append(1, 1)] };
  t.strictSame(violationsOf([lost, ...afterwards(read(1)), ...afterwards(read(1, 1))]), []);
  t.strictSame(violationsOf([lost, ...afterwards(read(1))]), []);
  t.match(violationsOf([lost, ...afterwards(read(1, 1)), ...afterwards(read(1))]), [/no order/]);
});

// Histories that the checker must reject, each with a pattern for its message. The anomaly names
// come from Adya, "Weak Consistency" (1999), and from Kingsbury and Alvaro.
const anomalies: Readonly<Record<string, readonly [Transaction[], RegExp]>> = {
  'a lost write': [[...afterwards(append(1, 1)), ...afterwards(read(1))], /no order/],
  'a value twice': [[...afterwards(append(1, 1)), ...afterwards(read(1, 1, 1))], /doubled/],
  'a value of nobody': [afterwards(read(1, 1)), /nobody has appended 1/],
  'an aborted read (G1a)': [
    [
      { outcome: 'failed', begunAt: 0, endedAt: 1, steps: [append(1, 1)] },
      ...afterwards(read(1, 1)),
    ],
    /1 was read, but .* has failed/,
  ],
  'an intermediate read (G1b)': [
    [...atOnce([append(1, 1), append(1, 2)], [read(1, 1)]), ...afterwards(read(1, 1, 2))],
    /no order/,
  ],
  'a cycle of writes (G0)': [
    [
      ...atOnce([append(1, 1), append(2, 2)], [append(1, 3), append(2, 4)]),
      ...afterwards(read(1, 1, 3), read(2, 4, 2)),
    ],
    /no order/,
  ],
  'circular information (G1c)': [
    atOnce([append(1, 1), read(2, 2)], [append(2, 2), read(1, 1)]),
    /no order/,
  ],
  'a lost update': [
    [...atOnce([read(1), append(1, 1)], [read(1), append(1, 2)]), ...afterwards(read(1, 1, 2))],
    /no order/,
  ],
  'a skewed read (G-single)': [
    atOnce([append(1, 1), append(2, 2)], [read(1), read(2, 2)]),
    /no order/,
  ],
  'a skewed write (G2)': [
    [
      ...atOnce([read(1), append(2, 2)], [read(2), append(1, 1)]),
      ...afterwards(read(1, 1), read(2, 2)),
    ],
    /no order/,
  ],
  'a read of old data': [
    [...afterwards(append(1, 1)), ...afterwards(read(1)), ...afterwards(read(1, 1))],
    /no order/,
  ],
  'two orders': [
    [...atOnce([append(1, 1)], [append(1, 2)], [read(1, 1)]), ...afterwards(read(1, 2, 1))],
    /another order/,
  ],
  'its own write missing': [afterwards(append(1, 1), read(1)), /not read what it had appended/],
};

for (const [name, [history, expected]] of Object.entries(anomalies)) {
  t.test(`finds ${name}`, async (t) => {
    const found = violationsOf(history);
    t.match(found.join('\n'), expected);
  });
}

t.test('a long history', async (t) => {
  const values: number[] = [];
  const history: Transaction[] = [];
  for (let value = 1; value <= 3000; value++) {
    history.push(
      ...afterwards(
        read(value % 7, ...values.filter((one) => one % 7 === value % 7)),
        append(value % 7, value),
      ),
    );
    values.push(value);
  }
  t.strictSame(violationsOf(history), []);
});
