import { setFlagsFromString } from 'node:v8';

/**
 * An option of V8: a full garbage collection starts when the heap is 350 % larger than after the last one. By default V8
 * waits for about 50 %, which suits large heaps. The heaps of a server are small (10 MB) and get about 10 MB of garbage a
 * second: both threads would collect every second, for 10 to 30 ms. The option is not a public interface of V8. A V8 that
 * does not know the option ignores it.
 */
const growth = '--heap-growing-percent=350';

/**
 * V8 forgets the layout of a class when two collections have found no object of it, and drops all optimized code that uses the class. An
 * idle server has no objects for requests.
 */
const keptLayouts = '--retain-maps-for-n-gc=1000';

export const heapOptions = [growth, keptLayouts] as const;

/**
 * Sets how V8 collects garbage in this process. Threads that start later are included. Each heap takes up
 * to about 30 MB more, and its garbage also keeps memory outside of the heap.
 *
 * Call it after the start. Node.js has its own modules in compiled form, but V8 takes them only as long as its options are those with
 * which they were compiled. Otherwise it compiles them again on each thread, for 50 ms.
 */
export function setHeapOptions(): void {
  for (const option of heapOptions) setFlagsFromString(option);
}
