/** For each connection, a promise that resolves when its last queued task completes. */
const lastEnd = new WeakMap<object, Promise<void>>();

/**
 * Runs `work` after all earlier tasks on the same connection have completed. Adapters for other
 * libraries need this, because their users may issue concurrent queries within a transaction. The
 * promise from `work` is awaited rather than returned directly, so that async stack traces include
 * the caller.
 */
export async function inTurn<T>(connection: object, work: () => Promise<T>): Promise<T> {
  const before = lastEnd.get(connection);
  let end = () => {};
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  lastEnd.set(connection, ended);
  try {
    await before;
    return await work();
  } finally {
    end();
  }
}
