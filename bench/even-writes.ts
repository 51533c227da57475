import { setTimeout as pause } from 'node:timers/promises';

const WRITES_PER_SECOND = 1000;
const MOST_UNDER_WAY = 256;

/** Calls `write` a thousand times a second, as far as the cluster keeps up. Returns the number of writes. */
export async function writeEvenly(write: () => Promise<unknown>, forMs: number): Promise<number> {
  const underWay = new Set<Promise<unknown>>();
  const startedAt = performance.now();
  let count = 0;
  for (let ms = 0; ms < forMs; ms = performance.now() - startedAt) {
    for (; count < (ms * WRITES_PER_SECOND) / 1000 && underWay.size < MOST_UNDER_WAY; count++) {
      const done = write();
      underWay.add(done);
      void done.then(() => underWay.delete(done));
    }
    await pause(1);
  }
  await Promise.all(underWay);
  return count;
}
