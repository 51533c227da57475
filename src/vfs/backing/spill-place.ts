/*
 * Pages of large transactions lie in spill files until a checkpoint has them. The slot table names the place of such a page by a negative
 * number, where a page of the checkpoint has the positive number of its block. 0 and -1 have meanings of their own there.
 */

const blockBits = 25;
/** The most blocks of one spill file: 128 GiB. */
export const mostSpilledBlocks = 2 ** blockBits;
/** The most spill files that can be open at a time. */
export const mostSpillFiles = 63;

/** The number for a block of a spill file. */
export function spillPlace(file: number, block: number): number {
  return -2 - (file * mostSpilledBlocks + block);
}

export function isSpilled(place: number): boolean {
  return place < -1;
}

export function spillFileOf(place: number): number {
  return (-2 - place) >>> blockBits;
}

export function spilledBlockOf(place: number): number {
  return (-2 - place) & (mostSpilledBlocks - 1);
}
