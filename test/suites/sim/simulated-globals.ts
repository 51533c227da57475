import type { Random } from '../../../src/base/random.ts';
import type { VirtualClock } from './virtual-clock.ts';

/** A simulated timer that replaces a Node.js timer. */
type Timer = ReturnType<VirtualClock['after']> | undefined;

/**
 * Replaces JavaScript's global sources of time and randomness with simulated ones, for code that
 * uses them directly, such as the client library. Returns a function that restores them.
 */
export function simulateGlobals(clock: VirtualClock, random: Random): () => void {
  const replaced: [object, string, PropertyDescriptor | undefined][] = [];
  const replace = (object: object, name: string, value: unknown): void => {
    replaced.push([object, name, Object.getOwnPropertyDescriptor(object, name)]);
    Object.defineProperty(object, name, { value, configurable: true, writable: true });
  };
  replace(performance, 'now', () => clock.now());
  replace(globalThis, 'setTimeout', (run: () => void, ms: number) => clock.after(ms, run));
  // A client of the previous seed may still hold a real timer.
  const { clearTimeout } = globalThis;
  replace(globalThis, 'clearTimeout', (timer: Timer | NodeJS.Timeout) =>
    timer !== undefined && 'cancel' in timer ? timer.cancel() : clearTimeout(timer),
  );
  replace(AbortSignal, 'timeout', (ms: number) => {
    const controller = new AbortController();
    const reason = new DOMException('the time is over', 'TimeoutError');
    clock.after(ms, () => controller.abort(reason));
    return controller.signal;
  });
  replace(crypto, 'getRandomValues', (target: Uint8Array) => {
    for (let at = 0; at < target.length; at++) target[at] = random.int(0, 255);
    return target;
  });
  return () => {
    for (const [object, name, before] of replaced.reverse()) {
      if (before === undefined) Reflect.deleteProperty(object, name);
      else Object.defineProperty(object, name, before);
    }
  };
}
