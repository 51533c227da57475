/**
 * Replaces tap's `async-hook-domain`, which traces every promise and callback in order to blame an
 * uncaught error on the test that caused it. The tracing slows down all asynchronous code in a
 * test's process. Here, such an error fails the test that is running instead.
 */

/** The part of the original's interface that tap uses. */
export class Domain {
  /** @param {(error: unknown, type: string) => void} onerror */
  constructor(onerror) {
    this.onerror = onerror;
  }

  destroy() {}
}

/**
 * Reports uncaught exceptions and unhandled rejections to the running test.
 * @param {import('tap').Test} root
 */
export function catchStrayErrors(root) {
  for (const type of ['uncaughtException', 'unhandledRejection']) {
    process.on(type, (error) => {
      // A test that listens for these errors handles them itself.
      if (process.listenerCount(type) > 1) return;
      if (root.results) throw error;
      process.exitCode = 1;
      innermostRunning(root).hookDomain.onerror(error, type);
    });
  }
}

/**
 * @param {import('tap').Test} test
 * @returns {import('tap').Test}
 */
function innermostRunning(test) {
  const [subtest] = test.activeSubtests ?? [];
  return subtest === undefined ? test : innermostRunning(subtest);
}
