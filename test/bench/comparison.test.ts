import t from 'tap';
import { comparisonOf } from '../../bench/shop/comparison.ts';
import type { Sample } from '../../bench/shop/measure.ts';

function rounds(system: string, cell: string, figures: readonly number[]): Sample[] {
  return figures.map((figure) => {
    return { system, cell, errors: {}, p99Ms: figure, perSecond: figure };
  });
}

t.test('only a difference that shows in every round is a win or a loss', (t) => {
  const samples = [
    ...rounds('ours', 'insert@64', [120, 150, 400]),
    ...rounds('theirs', 'insert@64', [100, 100, 200]),
    ...rounds('ours', 'page@1', [90, 150, 160]),
    ...rounds('theirs', 'page@1', [100, 100, 100]),
    ...rounds('ours', 'signup@16', [10, 10, 10]),
  ];
  const conditions = { machine: 'two CPUs', node: 26, orders: 1000, rounds: 3, seconds: 10 };
  const lines = comparisonOf(samples, conditions).match(/^\|.*/gm) ?? [];
  t.same(
    lines.slice(2).map((line) => line.replace(/ +/g, ' ')),
    [
      '| insert an order | 64 | 150 /s | 100 /s | **win**, 1.50 (1.20-2.00) |',
      '| insert an order, p99 latency | 64 | 150 ms | 100 ms | **loss**, 0.67 (0.50-0.83) |',
      '| read 20 orders with a join | 1 | 150 /s | 100 /s | tie, 1.50 (0.90-1.60) |',
      '| transaction: insert a customer and three orders | 16 | 10 /s | | |',
    ],
  );
  t.end();
});
