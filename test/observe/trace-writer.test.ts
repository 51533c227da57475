import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { pieceOf, timeOfDay } from '../../src/observe/trace-writer.ts';

t.test('a line has the time, the server, the part and no control characters', (t) => {
  // The trace reads the wall clock at its start, and adds the monotonic time since then. Stop the
  // monotonic clock, so that the result does not depend on how far the two drift apart.
  const program = `
    import { openTrace, traceOptions } from './src/observe/trace-writer.ts';
    process.hrtime = Object.assign(() => [1000, 0], process.hrtime);
    const trace = openTrace(traceOptions(['disk', 'requests'], 7n));
    trace.disk('a\\u001b[31m\\nb');
    trace.sql?.('this part is off');`;
  const args = ['--import=tsx', '--input-type=module', '--eval', program];
  const before = timeOfDay(Date.now());
  const { stderr: line } = spawnSync(process.execPath, args, {
    cwd: join(import.meta.dirname, '../..'),
    encoding: 'utf8',
  });
  const after = timeOfDay(Date.now() + 1);
  t.match(line, /^\d\d:\d\d:\d\d\.\d{6} server 7 disk {7}a\\u001b\[31m\\nb\n$/);
  const time = line.slice(0, before.length);
  t.ok((before <= time && time <= after) || after < before, `${before} ${time} ${after}`);
  t.end();
});

t.test('the time of day has microseconds', (t) => {
  t.equal(timeOfDay(Date.UTC(2026, 0, 2, 3, 4, 5) + 6.0785), '03:04:05.006078');
  t.end();
});

t.test('a long line is cut between two characters, so that a pipe takes it in one piece', (t) => {
  t.equal(pieceOf('short'), 'short\n');
  for (const start of ['', 'a', 'ab']) {
    const piece = Buffer.from(pieceOf(start + '€'.repeat(2000)));
    t.ok(piece.length <= 4096 && piece.length > 4090, `${piece.length}`);
    t.match(piece.toString(), /€…\n$/);
    t.notMatch(piece.toString(), /\ufffd/);
  }
  t.end();
});
