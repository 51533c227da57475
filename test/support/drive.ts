import type { VirtualClock } from '../suites/sim/virtual-clock.ts';

/** Runs the clock's due timers until `work` settles, without advancing the time. */
export async function drive<T>(clock: VirtualClock, work: Promise<T>): Promise<T> {
  let over = false;
  const end = () => {
    over = true;
  };
  work.then(end, end);
  while (!over) {
    clock.runNext(clock.now());
    await new Promise((resolve) => setImmediate(resolve));
  }
  return work;
}
