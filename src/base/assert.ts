/** A bug in this program. No code catches this error: the process ends, and its supervisor restarts it. */
class AssertionError extends Error {
  override readonly name: string = 'AssertionError';
}

/**
 * Throws when `condition` is false. Production builds check it too. Use it only for conditions that are false because of a
 * bug, never for data that comes from a client, a peer or a disk.
 */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}

/**
 * A bug that can have damaged only the state of one client's session. The server discards that
 * session and keeps running. If it stopped, the client would retry its request on the next leader,
 * and one statement could take down a whole cluster.
 */
export class SessionBug extends AssertionError {
  override readonly name = 'SessionBug';
}

/** Like `assert`, for a session's own state. Never use it for what sessions share: pages, locks, the log or Raft. */
export function assertSession(condition: unknown, message: string): asserts condition {
  if (!condition) throw new SessionBug(message);
}

/** Marks code that must never run. The compiler reports an error here when a union gets a case that is not handled. */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable: ${String(value)}`);
}
