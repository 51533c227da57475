import { getHeapStatistics } from 'node:v8';
import { collectGarbage } from './idle-garbage.ts';
import { passiveClock } from './node-clock.ts';
import { setV8Flag } from './v8-flags.ts';

/** The interval at which a busy thread checks its external buffer memory. */
const checkIntervalMs = 50;

/**
 * Keeps every thread's young generation at its initial size, rather than letting each grow to 32
 * MiB. V8 resets this flag for the whole process whenever it creates a heap for a new worker, so it
 * must be set again afterwards.
 */
export function keepYoungHeapSmall(): void {
  setV8Flag('--semi-space-growth-factor=1');
}

/**
 * Calls `keepYoungHeapSmall` again whenever this thread starts a worker, because creating the
 * worker's heap resets the V8 flag.
 */
export function keepYoungHeapSmallWithThreads(): void {
  process.on('worker', (worker) => {
    // Also listen for `exit`, because a worker that is terminated during startup creates a heap but
    // never emits `online`.
    worker.once('online', keepYoungHeapSmall).once('exit', keepYoungHeapSmall);
  });
}

/**
 * Collects this thread's garbage early, trading CPU time for memory on a small server.
 * @param maxNewBytes the growth in buffer memory that triggers a collection. V8's own threshold is
 * 64 MiB per thread
 * @param after called after each collection
 * @returns a function that ends this
 */
export function collectEarly(maxNewBytes: number, after?: () => void): () => void {
  let isStopped = false;
  let minBytes = Number.POSITIVE_INFINITY;
  const checkGrowth = async (): Promise<void> => {
    if (isStopped) return;
    const bytes = getHeapStatistics().external_memory;
    minBytes = Math.min(minBytes, bytes);
    if (bytes - minBytes > maxNewBytes) {
      await collectGarbage();
      after?.();
      minBytes = Number.POSITIVE_INFINITY;
    }
    passiveClock.after(checkIntervalMs, () => void checkGrowth());
  };
  void checkGrowth();
  return () => {
    isStopped = true;
  };
}
