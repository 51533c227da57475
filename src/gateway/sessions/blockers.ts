import type { Replica } from '../../replica/replica.ts';
import type { OpenDatabase } from './open-database.ts';

/**
 * Maps each blocked connection to the one that blocks it. That is the holder of the write lock, or
 * else the database's oldest uncommitted write: commits are ordered, and the lock is not granted
 * while too much is uncommitted.
 */
export function blockersOf(
  opened: readonly (readonly [id: number, open: OpenDatabase | undefined])[],
): Map<number, number> {
  const holders = new Map<Replica, number>();
  const oldest = new Map<Replica, { id: number; version: number }>();
  for (const [id, open] of opened) {
    if (open?.holdsLock) holders.set(open.replica, id);
    const commit = open?.conditions.pendingCommit;
    if (open && commit?.isOwn && commit.version < (oldest.get(open.replica)?.version ?? Infinity))
      oldest.set(open.replica, { id, version: commit.version });
  }
  const blockers = new Map<number, number>();
  for (const [id, open] of opened) {
    if (!open?.awaitsLock && open?.conditions.pendingCommit === undefined) continue;
    const holder = open.awaitsLock ? holders.get(open.replica) : undefined;
    const blocker = holder ?? oldest.get(open.replica)?.id;
    if (blocker !== undefined && blocker !== id) blockers.set(id, blocker);
  }
  return blockers;
}
