import type { Clock } from '../../base/clock.ts';
import type { ReadableFile } from '../disk/disk.ts';

/** Reads of a page that take longer say that the disk is busy, or that the operating system does not have the page in its memory. */
const slowMs = { now: 0.5, later: 5 } as const;
/** The disk counts as slow for this time after a slow read: statements do not wait for it on the main thread. */
const rememberedMs = 1000;

/** A file that knows whether its disk is quick. */
export interface TimedFile extends ReadableFile {
  /** The last reads have taken well under a millisecond: a thread with other work may wait for one. */
  isQuick(): boolean;
}

/** Measures how long a file takes to read a page. */
export function timed<File extends ReadableFile>(
  file: File,
  { now }: Pick<Clock, 'now'>,
): File & TimedFile {
  let slowUntil = 0;
  const took = (ms: number, limitMs: number): void => {
    if (ms >= limitMs) slowUntil = now() + rememberedMs;
  };
  return {
    ...file,
    isQuick: () => now() >= slowUntil,
    readNow: (target, offset) => {
      const beganAt = now();
      const read = file.readNow(target, offset);
      took(now() - beganAt, slowMs.now);
      return read;
    },
    // Other work of the process can delay such a read, too.
    read: async (target, offset) => {
      const beganAt = now();
      const read = await file.read(target, offset);
      took(now() - beganAt, slowMs.later);
      return read;
    },
  };
}
