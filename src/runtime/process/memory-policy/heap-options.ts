import { getHeapSpaceStatistics } from 'node:v8';
import { keepCompiledCode } from '../compiled-code.ts';
import { setV8Flag } from '../v8-flags.ts';
import { oldGarbageBytes } from './sizes.ts';

/**
 * The bounds on how far a heap grows between full collections, in percent. A small heap (10 MB)
 * gathers its own size in garbage every second, and would be collected that often at the lower
 * bound, for 10 to 30 ms at a time. At the upper bound, a large heap would be mostly garbage.
 */
const growthPercent = { min: 50, max: 350 } as const;

/** The growth in effect, and the most that it may be. Undefined while V8's flags are not ours. */
let growth: { percent: number; readonly maxPercent: number } | undefined;

/**
 * Makes V8 retain unused hidden classes. By default, it discards one after two collections find no
 * instance of it, and deoptimizes all code that depends on it. That would happen whenever the
 * server is idle, because no request objects exist then.
 */
const keptLayouts = '--retain-maps-for-n-gc=1000';

/**
 * Disables pretenuring. If a small young generation is collected while many requests are waiting,
 * V8 concludes that their objects are long-lived and allocates them in the old generation from then
 * on. There they keep the rest of each request alive, which retains 30 MB per second under HTTP
 * load.
 */
const noPretenuring = '--no-allocation-site-pretenuring';

/** Makes V8 return the pages that a collection has freed after one second instead of eight. */
const shortPooling = '--memory-pool-timeout=1';

/** The fixed options that `setHeapOptions` sets. */
export const heapOptions: readonly string[] = [
  keptLayouts,
  noPretenuring,
  ...(Number.parseInt(process.versions.node, 10) >= 26 ? [shortPooling] : []),
];

/**
 * Tunes V8's garbage collector for this process, including threads that start later.
 *
 * Call this after startup. V8 accepts the code cache for Node.js's built-in modules only while its
 * flags are unchanged, so every thread that starts after this call recompiles those modules, which
 * takes 50 ms.
 * @param hasSmallHeaps keeps the growth at its lower bound, for a low memory limit
 */
export function setHeapOptions(hasSmallHeaps = false): void {
  for (const option of heapOptions) setV8Flag(option);
  growth = { percent: 0, maxPercent: hasSmallHeaps ? growthPercent.min : growthPercent.max };
  adjustHeapGrowth();
}

/** Lets the heaps grow by `oldGarbageBytes` as measured on this thread, after `setHeapOptions`. */
export function adjustHeapGrowth(): void {
  if (growth === undefined) return;
  const { min } = growthPercent;
  const wanted = Math.round((100 * oldGarbageBytes) / oldGenerationBytes() / min) * min;
  const percent = Math.max(min, Math.min(growth.maxPercent, wanted));
  if (percent !== growth.percent) setV8Flag(`--heap-growing-percent=${percent}`);
  growth.percent = percent;
}

/** Returns the size of the objects in this thread's old generation, including garbage. */
export function oldGenerationBytes(): number {
  return getHeapSpaceStatistics()
    .filter(({ space_name: name }) => !name.startsWith('new_'))
    .reduce((sum, space) => sum + space.space_used_size, 0);
}

/**
 * Keeps every thread's young generation at its initial size, for a low memory limit.
 * @param withThreads also after this thread starts a worker, whose new heap resets the V8 flag
 */
export function keepYoungHeapSmall(withThreads: boolean): void {
  const stopGrowth = (): void => setV8Flag('--semi-space-growth-factor=1');
  stopGrowth();
  if (!withThreads) return;
  // A worker that is terminated during startup creates a heap but never emits `online`.
  process.on('worker', (worker) => worker.once('online', stopGrowth).once('exit', stopGrowth));
}

/**
 * Keeps heap usage flat during a long import, whose short-lived rows V8 would otherwise start
 * allocating in the old generation.
 */
export function disablePretenuring(): void {
  keepCompiledCode();
  setV8Flag(noPretenuring);
}
