import { setFlagsFromString } from 'node:v8';

/**
 * An option of V8: a full garbage collection starts when the heap is 350 % larger than after the last one. By default V8
 * waits for about 50 %, which suits large heaps. The heaps of a server are small (10 MB) and get about 10 MB of garbage a
 * second: both threads would collect every second, for 10 to 30 ms.
 */
const growth = '--heap-growing-percent=350';
/** Under a low memory limit the heaps must stay close to their live data instead. */
const smallGrowth = '--heap-growing-percent=50';

/**
 * V8 forgets the layout of a class when two collections have found no object of it, and drops all optimized code that uses the class. An
 * idle server has no objects for requests.
 */
const keptLayouts = '--retain-maps-for-n-gc=1000';

/**
 * When a load has ended, V8's memory reducer shrinks the heap with a collection that keeps no layouts. The next load then begins with a
 * warm-up of many seconds. By default the reducer starts after a pause of eight seconds. Node.js has the option since version 26.
 */
const lateShrinking = '--memory-reducer-delay-ms=60000';

/**
 * When a small young generation is collected while many requests wait, V8 takes their objects for long-lived, and allocates them in the
 * old generation from then on. There they keep all other objects of their requests alive: 30 MB a second under load over HTTP.
 */
const noPretenuring = '--no-allocation-site-pretenuring';

/** The options that `setHeapOptions` sets. V8 may drop any of them in a new version: it then prints an error, and runs without that option. */
export const heapOptions: readonly string[] = [
  growth,
  keptLayouts,
  noPretenuring,
  ...(Number.parseInt(process.versions.node, 10) >= 26 ? [lateShrinking] : []),
];

/**
 * Sets how V8 collects garbage in this process. Threads that start later are included. Each heap takes up
 * to about 30 MB more, and its garbage also keeps memory outside of the heap.
 *
 * Call it after the start. Node.js has its own modules in compiled form, but V8 takes them only as long as its options are those with
 * which they were compiled. Otherwise it compiles them again on each thread, for 50 ms.
 */
export function setHeapOptions(hasSmallHeaps = false): void {
  for (const option of heapOptions) {
    setFlagsFromString(option === growth && hasSmallHeaps ? smallGrowth : option);
  }
}

/** Keeps the heap of a long import flat. V8 would otherwise come to allocate its short-lived rows in the old generation. */
export function disablePretenuring(): void {
  setFlagsFromString(noPretenuring);
}
