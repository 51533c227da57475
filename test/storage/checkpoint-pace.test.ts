import t from 'tap';
import type { Entry } from '../../src/raft/types.ts';
import {
  CheckpointPace,
  minPauseMs,
  pauseFactor,
} from '../../src/storage/checkpoint/checkpoint-pace.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { entry } from './store-support.ts';

const dueBytes = 1000;
const large = 1_000_000;
const ofSize = (bytes: number): Entry[] => [entry(1, 1, bytes)];

/** Creates a `CheckpointPace`, and records the times at which it requests a checkpoint. */
function watched() {
  const clock = new VirtualClock();
  const asked: number[] = [];
  const from = { logBytes: dueBytes, dataBytes: large };
  const pace = new CheckpointPace(clock, from, () => asked.push(clock.now()));
  return { asked, clock, pace };
}

t.test('a server asks once for a checkpoint when its log has grown enough', (t) => {
  const { asked, clock, pace } = watched();
  pace.startsWith(large, ofSize(600));
  clock.advance(5000);
  pace.recordAppend(ofSize(399));
  t.strictSame(asked, []);
  pace.recordAppend(ofSize(1));
  pace.recordAppend(ofSize(dueBytes));
  t.strictSame(asked, [5000]);
  t.end();
});

t.test('a start with a long log goes first', (t) => {
  const { asked, clock, pace } = watched();
  pace.startsWith(large, ofSize(dueBytes));
  clock.advance(5000);
  t.strictSame(asked, [minPauseMs]);
  t.end();
});

t.test('the pause after a checkpoint is a multiple of its duration', async (t) => {
  const { asked, clock, pace } = watched();
  await pace.around(large, async () => {
    pace.recordAppend(ofSize(dueBytes));
    clock.advance(3000);
    return 1;
  });
  clock.advance(60_000);
  t.strictSame(asked, [3000 + 3000 * pauseFactor], 'also when nothing is written any more');
});

t.test('a server without a checkpoint asks for none', async (t) => {
  const { asked, clock, pace } = watched();
  pace.recordAppend(ofSize(dueBytes));
  clock.advance(5000);
  pace.startsWith(large, []);
  await pace.around(large, async () => undefined);
  pace.recordAppend(ofSize(dueBytes));
  clock.advance(5000);
  t.strictSame(asked, []);
});

t.test('small databases get no early checkpoints', async (t) => {
  const { asked, clock, pace } = watched();
  pace.startsWith(large - 1, ofSize(dueBytes));
  clock.advance(5000);
  await pace.around(large - 1, async () => 1);
  pace.recordAppend(ofSize(dueBytes));
  clock.advance(5000);
  t.strictSame(asked, []);
});

t.test('a closed store leaves no timer', async (t) => {
  const { asked, clock, pace } = watched();
  await pace.around(large, async () => {
    pace.close();
    pace.recordAppend(ofSize(dueBytes));
    return 1;
  });
  clock.advance(5000);
  t.strictSame(asked, []);
});
