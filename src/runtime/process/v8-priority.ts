import { system } from '../../native/system.ts';

/** Node.js starts them before anything else: one for delayed tasks of V8, and four that compile and collect garbage. */
const threadsOfV8 = 5;

/** Not the lowest priority: in a garbage collection the event loop waits for them. */
const priorityOfV8 = 10;

/** Lets all other threads go before V8's own. In its first minute a server compiles as much as it serves. Call it on the main thread. */
export function lowerThreadsOfV8(): void {
  // V8's threads have the lowest numbers after the main thread, unless the numbers of the system have begun anew in between.
  const threads = system
    .threads()
    .filter((thread) => thread > process.pid)
    .sort((a, b) => a - b);
  for (const thread of threads.slice(0, threadsOfV8))
    system.setThreadPriority(priorityOfV8, thread);
}
