import type { Core } from './core.ts';
import type { Event } from './events.ts';
import { firstOf } from './log.ts';
import type { Progress } from './progress.ts';
import type { Entry, Index, ServerId } from './types.ts';

/**
 * The number of bytes of log entries to read from disk at a time. One read yields enough entries
 * for several AppendEntries messages, so replication rarely has to wait for the disk.
 */
const readBytes = 4 << 20;

/**
 * Returns the entries to send to a follower, starting at `next` and limited to `maxEntries` and
 * `maxBytes` (a single entry may be larger). Returns undefined if their payloads are only on disk.
 */
export function entriesFor(
  { log }: Core,
  progress: Progress,
  maxEntries: number,
  maxBytes: number,
): readonly Entry[] | undefined {
  const { fromDisk, next } = progress;
  if (log.holds(next)) {
    if (fromDisk?.entries !== undefined) progress.fromDisk = undefined;
    return log.slice(next, maxEntries, maxBytes);
  }
  const start = fromDisk === undefined ? -1 : next - fromDisk.from;
  const isThere = start >= 0 && start < (fromDisk?.entries?.length ?? 0);
  return isThere ? firstOf(fromDisk?.entries ?? [], start, maxEntries, maxBytes) : undefined;
}

/**
 * Requests a disk read of a follower's next entries. They are delivered by an `entriesRead` event.
 */
export function readFromDisk({ outbox }: Core, to: ServerId, progress: Progress): undefined {
  const { fromDisk, next } = progress;
  const isInFlight = fromDisk !== undefined && fromDisk.entries === undefined;
  const hasFailed = fromDisk?.entries?.length === 0;
  if (isInFlight || hasFailed) return;
  progress.fromDisk = { from: next, entries: undefined };
  outbox.readEntries({ to, from: next, bytes: readBytes });
}

/**
 * Returns an evicted entry for the state machine, or undefined while it is still being read from
 * disk.
 */
export function entryFromDisk(core: Core, index: Index): Entry | undefined {
  const { fromDisk, options, outbox } = core;
  const entry = fromDisk?.entries?.[index - fromDisk.from];
  if (entry !== undefined) return entry;
  const isInFlight = fromDisk !== undefined && fromDisk.entries === undefined;
  if (isInFlight && fromDisk.from === index) return undefined;
  core.fromDisk = { from: index, entries: undefined };
  outbox.readEntries({ to: options.id, from: index, bytes: readBytes });
  return undefined;
}

/**
 * Caches entries that were read from disk until they are sent to the follower or applied to the
 * state machine.
 */
export function onEntriesRead(core: Core, event: Extract<Event, { type: 'entriesRead' }>): void {
  const { log, options, snapshots, state } = core;
  const { entries, from, to } = event;
  if (to === options.id) {
    if (core.fromDisk?.from === from) core.fromDisk = { from, entries };
    return;
  }
  const progress = state.kind === 'leader' ? state.progress.get(to) : undefined;
  // Ignore a read that the follower is not waiting for. It may have been requested during an
  // earlier leadership.
  if (progress?.fromDisk?.from !== from || progress.fromDisk.entries !== undefined) return;
  progress.fromDisk = { from, entries };
  if (entries.length > 0) return;
  // The entries could not be read, so arrange for the follower to be sent a snapshot instead. If
  // the latest snapshot covers them, drop them from the log. Otherwise, request a new snapshot.
  if (from <= log.snapshotIndex) log.forgetUpTo(from);
  else if (!snapshots.taking) snapshots.wanted = true;
}
