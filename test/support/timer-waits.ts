import { AsyncLocalStorage, createHook } from 'node:async_hooks';

const account = new AsyncLocalStorage();
const timers = new Map();
const hook = createHook({
  init(id, type, _trigger, timer) {
    const waits = type === 'Timeout' ? account.getStore() : undefined;
    if (waits !== undefined) timers.set(id, { timer, waits });
  },
  before(id) {
    const { timer, waits } = timers.get(id) ?? {};
    if (timer !== undefined) waits.ms += timer._idleTimeout;
  },
  destroy: (id) => timers.delete(id),
});

/**
 * Runs `work`, and sums the delays of the timers that it started and that fired. Unlike elapsed
 * time, this sum does not grow on a slow or busy machine.
 */
export async function withTimerWaits(work) {
  hook.enable();
  const waits = { ms: 0 };
  const result = await account.run(waits, work);
  return { result, waitedMs: waits.ms };
}
