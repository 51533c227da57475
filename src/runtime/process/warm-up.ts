import type { Logger } from '../../base/logger.ts';
import { nodeClock } from './node-clock.ts';

/** How long a practice uses its thread, in parts. Between the parts others have their turn. */
const TOTAL_MS = 150;
const PART_MS = 2;

/**
 * Repeats an exercise while the server starts. The JavaScript engine compiles code well only when it has run often, and without practice
 * the first clients would wait for this. When the practice fails, for example for lack of memory, only the first requests take longer.
 *
 * @param begin prepares the exercise, and returns it
 */
export async function practise(
  begin: () => Promise<() => Promise<void> | void>,
  logger: Logger,
): Promise<void> {
  try {
    await nextTurn();
    transferOnce();
    const exercise = await begin();
    for (let usedMs = 0; usedMs < TOTAL_MS; ) {
      await nextTurn();
      const beganAt = nodeClock.now();
      while (nodeClock.now() < beganAt + PART_MS) await exercise();
      usedMs += nodeClock.now() - beganAt;
    }
  } catch (error) {
    logger.debug({ err: error }, 'the practice before the first requests has failed');
  }
}

/**
 * When a thread transfers its first buffer, V8 drops all optimized code that uses typed arrays. Each server transfers buffers sooner or
 * later, so the first transfer must come before the practice.
 */
function transferOnce(): void {
  const buffer = new ArrayBuffer(8);
  structuredClone(buffer, { transfer: [buffer] });
}

/** Resolves when others have had their turn. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => nodeClock.nextTurn(resolve));
}
