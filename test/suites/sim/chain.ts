import type { Entry } from '../../../src/raft/types.ts';

/**
 * A running hash of a log up to some entry, in two 32-bit words. Two logs with the same running
 * hash are taken to be identical.
 */
export interface Chain {
  readonly low: number;
  readonly high: number;
}

/** The running hash of an empty log. */
export const emptyChain: Chain = { low: 0x811c9dc5, high: 0x2f72b421 };

const typeNumbers: Readonly<Record<Entry['type'], number>> = { command: 1, barrier: 2, change: 3 };

/** Returns the running hash that results from appending `entry`. */
export function extendChain(chain: Chain, entry: Entry): Chain {
  let low = mix(chain.low, entry.index);
  let high = mix(chain.high, entry.term * 4 + typeNumbers[entry.type]);
  const { data } = entry;
  for (let at = 0; at + 8 <= data.length; at += 8) {
    low = mix(low ^ high, data.readInt32LE(at));
    high = mix(high, data.readInt32LE(at + 4));
  }
  return { low: mix(low, high), high: mix(high, low) };
}

export function sameChain(a: Chain, b: Chain): boolean {
  return a.low === b.low && a.high === b.high;
}

/** Mixes a number into a hash. */
export function mix(hash: number, value: number): number {
  let mixed = Math.imul(hash ^ value, 0x9e3779b1);
  mixed ^= mixed >>> 15;
  mixed = Math.imul(mixed, 0x85ebca6b);
  return (mixed ^ (mixed >>> 13)) >>> 0;
}
