import { keepCompiledCode } from './compiled-code.ts';
import { setV8Flag } from './v8-flags.ts';

/**
 * Makes V8 start a full GC when the heap has grown by 350% since the last one. The default of about
 * 50% suits large heaps. A server's heaps are small (10 MB) and accumulate about 10 MB of garbage
 * per second, so the main thread and the Raft thread would otherwise each collect every second, for
 * 10 to 30 ms at a time.
 */
const growth = '--heap-growing-percent=350';
/**
 * The heap growth setting for a server with a low memory limit, whose heaps must stay close to the
 * size of their live data.
 */
const smallGrowth = '--heap-growing-percent=50';

/**
 * Makes V8 retain unused hidden classes. By default, it discards one after two collections find no
 * instance of it, and deoptimizes all code that depends on it. That would happen whenever the
 * server is idle, because no request objects exist then.
 */
const keptLayouts = '--retain-maps-for-n-gc=1000';

/**
 * Delays V8's memory reducer, which by default runs after eight idle seconds. It shrinks the heap
 * with a collection that discards all unused hidden classes, so the next burst of load would start
 * with many seconds of JIT warm-up. This option is available since Node.js 26.
 */
const lateShrinking = '--memory-reducer-delay-ms=60000';

/**
 * Disables pretenuring. If a small young generation is collected while many requests are waiting,
 * V8 concludes that their objects are long-lived and allocates them in the old generation from then
 * on. There they keep the rest of each request alive, which retains 30 MB per second under HTTP
 * load.
 */
const noPretenuring = '--no-allocation-site-pretenuring';

/** The options that `setHeapOptions` sets. */
export const heapOptions: readonly string[] = [
  growth,
  keptLayouts,
  noPretenuring,
  ...(Number.parseInt(process.versions.node, 10) >= 26 ? [lateShrinking] : []),
];

/**
 * Tunes V8's garbage collector for this process, including threads that start later. The cost is
 * that each heap may grow by up to about 30 MB, and that its garbage keeps off-heap memory alive
 * for longer.
 *
 * Call this after startup. V8 accepts the code cache for Node.js's built-in modules only while its
 * flags are unchanged, so every thread that starts after this call recompiles those modules, which
 * takes 50 ms.
 */
export function setHeapOptions(hasSmallHeaps = false): void {
  for (const option of heapOptions) {
    setV8Flag(option === growth && hasSmallHeaps ? smallGrowth : option);
  }
}

/**
 * Keeps heap usage flat during a long import, whose short-lived rows V8 would otherwise start
 * allocating in the old generation.
 */
export function disablePretenuring(): void {
  keepCompiledCode();
  setV8Flag(noPretenuring);
}
