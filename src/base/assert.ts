/**
 * Signals a bug in dqlited. It is never caught, so the process exits and its supervisor restarts
 * it.
 */
class AssertionError extends Error {
  override readonly name: string = 'AssertionError';
}

/**
 * Throws if `condition` is false, in production builds too. Use it only to detect bugs, never to
 * validate data from a client, a peer or the disk.
 */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}

/**
 * Signals a bug that can have corrupted only one client's session. The server discards that session
 * and keeps running. If it crashed instead, the client would retry on the next leader, and one
 * statement could take down the whole cluster.
 */
export class SessionBug extends AssertionError {
  override readonly name = 'SessionBug';
}

/**
 * Like `assert`, for state private to a session. Never use it for shared state such as pages,
 * locks, the log or Raft.
 */
export function assertSession(condition: unknown, message: string): asserts condition {
  if (!condition) throw new SessionBug(message);
}

/**
 * Marks unreachable code. The compiler reports an error here if a union gains an unhandled case.
 */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable: ${String(value)}`);
}
