import type { Logger } from '../../base/logger.ts';
import { nextTurn } from '../../base/next-turn.ts';
import { nodeClock } from './node-clock.ts';

/** How long a warm-up uses its thread, in time slices. Other work runs between them. */
const TOTAL_MS = 150;
const SLICE_MS = 2;

/**
 * Repeats an exercise while the server starts. The JavaScript engine compiles code well only when it has run often, and without a warm-up
 * the first clients would wait for this. When the warm-up fails, for example for lack of memory, only the first requests take longer.
 *
 * @param begin prepares the exercise, and returns it
 */
export async function warmUp(
  begin: () => Promise<() => Promise<void> | void>,
  logger: Logger,
): Promise<void> {
  try {
    await nextTurn(nodeClock);
    transferOnce();
    const exercise = await begin();
    for (let usedMs = 0; usedMs < TOTAL_MS; ) {
      await nextTurn(nodeClock);
      const beganAt = nodeClock.now();
      while (nodeClock.now() < beganAt + SLICE_MS) await exercise();
      usedMs += nodeClock.now() - beganAt;
    }
  } catch (error) {
    logger.debug({ err: error }, 'the warm-up before the first requests has failed');
  }
}

/**
 * When a thread transfers its first buffer, V8 drops all optimized code that uses typed arrays. Each server transfers buffers sooner or
 * later, so the first transfer must come before the warm-up.
 */
function transferOnce(): void {
  const buffer = new ArrayBuffer(8);
  structuredClone(buffer, { transfer: [buffer] });
}
