import type { Logger } from '../../base/logger.ts';
import { nextTurn } from '../../base/next-turn.ts';
import { nodeClock } from './node-clock.ts';

/**
 * The total time budget of a warm-up, and the length of each slice. Other work runs between slices.
 */
const totalMs = 150;
const sliceMs = 2;

/**
 * Runs a workload repeatedly during startup to warm up the JIT compiler, so that the first clients
 * do not hit unoptimized code. If the warm-up fails, for example for lack of memory, the first
 * requests are merely slower.
 *
 * @param begin sets up the workload and returns it
 */
export async function warmUp(
  begin: () => Promise<() => Promise<void> | void>,
  logger: Logger,
): Promise<void> {
  try {
    await nextTurn(nodeClock);
    transferOnce();
    const exercise = await begin();
    for (let usedMs = 0; usedMs < totalMs; ) {
      await nextTurn(nodeClock);
      const beganAt = nodeClock.now();
      while (nodeClock.now() < beganAt + sliceMs) await exercise();
      usedMs += nodeClock.now() - beganAt;
    }
  } catch (error) {
    logger.debug({ err: error }, 'the startup warm-up failed');
  }
}

/**
 * Transfers a dummy buffer. The first time a thread transfers an ArrayBuffer, V8 deoptimizes all
 * code that uses typed arrays. Every server transfers one eventually, so do it before the JIT
 * warm-up, whose work would otherwise be lost.
 */
function transferOnce(): void {
  const buffer = new ArrayBuffer(8);
  structuredClone(buffer, { transfer: [buffer] });
}
