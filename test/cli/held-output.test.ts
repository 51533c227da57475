import t from 'tap';
import { HeldOutput } from '../../src/cli/output/held-output.ts';

const pieces = ['a', 'é'.repeat(400_000), 'ü'.repeat(400_000), 'b', '😀'.repeat(400_000), 'c'];

t.test('held output comes back whole and in order, and only once', (t) => {
  const output = new HeldOutput();
  for (const round of ['first', 'second']) {
    for (const piece of pieces) output.add(round + piece);
    t.ok(Array.from(output.take(), String).join() === pieces.map((piece) => round + piece).join());
  }
  for (const piece of pieces) output.add(piece);
  output.discard();
  output.add('again');
  t.strictSame(Array.from(output.take(), String), ['again']);
  t.end();
});

t.test('only large output needs the temporary directory', (t) => {
  // biome-ignore lint/style/noProcessEnv: this file has a process of its own
  process.env.TMPDIR = '/nonexistent';
  const output = new HeldOutput();
  output.add('x'.repeat(1024 * 1024));
  t.throws(() => output.add('x'), /name another directory in TMPDIR/);
  t.end();
});
