import { system } from '../native/system.ts';

/**
 * The number of V8 threads, which Node.js starts before any others: one for delayed tasks, and four
 * for compilation and garbage collection.
 */
const threadsOfV8 = 5;

/**
 * The nice value of V8's background threads. It is not the lowest priority, because the event loop
 * waits for these threads during garbage collection.
 */
const priorityOfV8 = 10;

/**
 * Lowers the priority of V8's background threads, so that JIT compilation does not compete with
 * requests. In its first minute, a server spends as much time compiling as serving. Call this on
 * the main thread.
 */
export function lowerThreadsOfV8(): void {
  // V8's threads have the lowest ids after the main thread, unless the system's thread ids wrapped
  // around in between.
  const threads = system
    .threads()
    .filter((thread) => thread > process.pid)
    .sort((a, b) => a - b);
  for (const thread of threads.slice(0, threadsOfV8))
    system.setThreadPriority(priorityOfV8, thread);
}
