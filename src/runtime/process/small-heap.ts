import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { collectGarbage } from './idle-garbage.ts';

/** How often a thread looks at its buffers. */
const lookEveryMs = 50;

/** Keeps the young generation of all threads at its first size. It would grow to 32 MiB each. */
export function keepYoungHeapSmall(): void {
  setFlagsFromString('--semi-space-growth-factor=1');
}

/**
 * Collects the garbage of this thread early, for a server that has little memory and can afford the time.
 * @param mostNewBytes how many new buffers start a collection. By itself V8 waits for 64 MiB, on each thread
 * @param after called after each collection
 */
export function collectEarly(mostNewBytes: number, after?: () => void): void {
  let leastBytes = Number.POSITIVE_INFINITY;
  const look = async (): Promise<void> => {
    const bytes = getHeapStatistics().external_memory;
    leastBytes = Math.min(leastBytes, bytes);
    if (bytes - leastBytes > mostNewBytes) {
      await collectGarbage();
      after?.();
      leastBytes = Number.POSITIVE_INFINITY;
    }
    setTimeout(look, lookEveryMs).unref();
  };
  void look();
}
