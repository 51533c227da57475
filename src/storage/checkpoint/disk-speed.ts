import type { Clock } from '../../base/clock.ts';
import type { ReadableFile } from '../disk/disk.ts';

/**
 * A page read that takes longer than this indicates a busy disk or a miss in the kernel's page
 * cache. `now` is the limit for synchronous reads, and `later` is the limit for asynchronous ones.
 */
const slowMs = { now: 0.5, later: 5 } as const;
/**
 * How long the disk is considered slow after a slow read. During that time, SQL statements on the
 * main thread avoid synchronous reads from it.
 */
export const rememberedMs = 1000;
/**
 * A file is cold after `reads` synchronous reads in a row that each take at least `ms`. A single slow
 * read usually means only that the thread was preempted.
 */
const cold = { ms: 0.1, reads: 3 } as const;

/** A file that tracks whether its disk is currently fast. */
export interface TimedFile extends ReadableFile {
  /**
   * Returns whether recent reads took well under a millisecond, so that a thread with other work
   * can afford to block on one. On a busy machine, handing the read to another thread takes longer.
   */
  isQuick(): boolean;
  /** Returns whether recent reads kept missing the kernel's page cache. */
  isCold(): boolean;
}

/** Wraps a file to measure the latency of its page reads. */
export function timed<File extends ReadableFile>(
  file: File,
  { now }: Pick<Clock, 'now'>,
): File & TimedFile {
  let slowUntil = 0;
  let coldUntil = 0;
  let misses = 0;
  const took = (ms: number, limitMs: number): void => {
    if (ms >= limitMs) slowUntil = now() + rememberedMs;
  };
  return {
    ...file,
    isQuick: () => now() >= slowUntil,
    isCold: () => now() < coldUntil,
    readNow: (target, offset) => {
      const beganAt = now();
      const read = file.readNow(target, offset);
      const ms = now() - beganAt;
      took(ms, slowMs.now);
      misses = ms >= cold.ms ? misses + 1 : 0;
      if (misses >= cold.reads) coldUntil = now() + rememberedMs;
      return read;
    },
    // Asynchronous reads have a higher threshold, because other work in the process can delay them
    // too.
    read: async (target, offset) => {
      const beganAt = now();
      const read = await file.read(target, offset);
      took(now() - beganAt, slowMs.later);
      return read;
    },
  };
}
