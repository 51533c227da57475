import t from 'tap';
import { stoppableClock } from '../../src/base/stoppable-clock.ts';
import { TurnClock } from '../replica/state-support.ts';

t.test('timers run unless they are cancelled, and none outlasts a stop', async (t) => {
  const inner = new TurnClock();
  const clock = stoppableClock(inner);
  const ran: string[] = [];
  clock.after(1, () => ran.push('cancelled')).cancel();
  clock.after(2, () => ran.push('due'));
  clock.after(3, () => ran.push('pending'));
  inner.runNext(10);
  t.equal(clock.now(), inner.now());
  clock.stop();
  clock.after(4, () => ran.push('late'));
  clock.nextTurn(() => ran.push('next turn'));
  await inner.elapse(10);
  t.strictSame(ran, ['due', 'next turn']);
});
