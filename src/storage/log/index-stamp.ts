import type { Index } from '../../base/ids.ts';

/*
 * An open segment's name does not give its position in the log, so the header of its first entry
 * carries a stamp: that entry's index, reduced to three bytes that C dqlite and older releases
 * ignore. They leave these bytes zero in a segment's first batch, and no stamp is zero.
 */

const period = 2 ** 24 - 1;

export function stampOf(index: number): number {
  return ((index - 1) % period) + 1;
}

/** Returns the highest index up to `limit` that has this stamp or, if there is none, the lowest. */
export function indexOfStamp(stamp: number, limit: number): Index {
  return (stamp + Math.max(0, Math.floor((limit - stamp) / period)) * period) as Index;
}
