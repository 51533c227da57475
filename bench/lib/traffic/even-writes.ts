import { setTimeout as pause } from 'node:timers/promises';

const writesPerSecond = 1000;
const maxInFlight = 256;

/**
 * Calls `write` 1000 times per second, or as fast as the cluster allows if that is slower. Returns
 * the number of writes.
 */
export async function writeEvenly(write: () => Promise<unknown>, forMs: number): Promise<number> {
  const underWay = new Set<Promise<unknown>>();
  const startedAt = performance.now();
  let count = 0;
  for (let ms = 0; ms < forMs; ms = performance.now() - startedAt) {
    for (; count < (ms * writesPerSecond) / 1000 && underWay.size < maxInFlight; count++) {
      const done = write();
      underWay.add(done);
      void done.then(() => underWay.delete(done));
    }
    await pause(1);
  }
  await Promise.all(underWay);
  return count;
}
