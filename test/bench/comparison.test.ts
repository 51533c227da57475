import t from 'tap';
import { comparisonOf } from '../../bench/lib/shop/comparison.ts';
import { hardwareKinds } from '../../bench/lib/shop/hardware.ts';

function rounds(system, cell, figures, settings = {}) {
  return figures.map((figure) => {
    return { system, cell, errors: {}, p99Ms: figure, perSecond: figure, ...settings };
  });
}

function rowsOf(samples, failovers = {}) {
  const method = { machine: 'two CPUs', node: 26, orders: 1000, rounds: 3, seconds: 10 };
  const text = comparisonOf({ failovers, samples }, { ...method, ...hardwareKinds.realistic });
  return text.match(/^\| [^ ].*/gm).map((line) => line.replace(/ +/g, ' '));
}

t.test('only a difference that shows in every round is a win or a loss', (t) => {
  const samples = [
    ...rounds('ours', 'insert@64', [120, 150, 400]),
    ...rounds('theirs', 'insert@64', [100, 100, 200]),
    ...rounds('ours', 'page@1', [90, 150, 160]),
    ...rounds('theirs', 'page@1', [100, 100, 100]),
  ];
  t.same(rowsOf(samples, { ours: [300, 400, 500], theirs: [900, 800, 2000] }), [
    '| insert an order | 64 | 150 /s | 100 /s | **win**, 1.50 (1.20-2.00) |',
    '| read 20 orders with a join | 1 | 150 /s | 100 /s | tie, 1.50 (0.90-1.60) |',
    '| next write after the leader is killed | 1 | 400 ms | 900 ms | **win**, 3.00 (2.00-4.00) |',
    "| p99 latency | clients | ours | theirs | ours's result |",
    '| insert an order | 64 | 150 ms | 100 ms | **loss**, 0.67 (0.50-0.83) |',
    '| read 20 orders with a join | 1 | 150 ms | 100 ms | tie, 0.67 (0.63-1.11) |',
  ]);
  t.end();
});

t.test('a transaction has one row for each kind of settings', (t) => {
  const samples = [
    ...rounds('ours', 'signup@16', [10, 20, 30]),
    ...rounds('ours', 'signup@16', [100, 200, 300], { isConcurrent: true }),
    ...rounds('theirs', 'insert@1', [1, 1, 1]),
  ];
  t.same(rowsOf(samples).slice(0, 2), [
    '| transaction: add a customer and three orders, default settings | 16 | 20 /s | | |',
    '| transaction: add a customer and three orders, concurrent settings | 16 | 200 /s | | |',
  ]);
  t.end();
});
