import { copyBytes } from '../base/copy-bytes.ts';
import { WireError } from '../base/errors.ts';
import { type DeltaGroup, type Page, pageBytes } from './commands.ts';
import type { DeltaArena } from './delta-arena.ts';
import { decodeLz4Block } from './lz4-block.ts';

/** Computes the log's CRC-32 of `bytes`, continuing from `previous`. */
export type Checksum = (bytes: Uint8Array, previous: number) => number;

/** The functions that deltas need, which may be native code. */
export interface DeltaCodec {
  /** Returns an LZ4 block. */
  readonly compress: (content: Buffer, dictionary: Buffer) => Uint8Array;
  readonly checksum: Checksum;
}

/** A page with the checksum of its contents. */
export interface CheckedPage extends Page {
  readonly checksum: number;
}

/** A changed page, with the contents that it replaces if every server is known to have them. */
export interface ChangedPage extends Page {
  /** The checksum of the contents, or 0 or undefined if it has yet to be computed. */
  readonly checksum?: number | undefined;
  readonly base: Uint8Array | undefined;
}

/** Thrown when a delta does not yield the pages from which the leader computed it. */
export class WrongBaseError extends WireError {
  constructor({ pages }: DeltaGroup) {
    const numbers = pages.map(({ number }) => number).join(', ');
    super(`the delta does not match the previous contents of pages ${numbers}`);
  }
}

/**
 * SQLite moves cells between sibling pages, so a transaction's pages are compressed together, up to
 * this many. In larger groups, LZ4's hash table forgets the start of the dictionary.
 */
const groupPages = 10;
/** Transactions share a group, and its header, while they have at most this many pages in all. */
const sharedGroupPages = 6;

/** The dictionary and the content of the group that is being encoded. */
const bases = Buffer.allocUnsafeSlow(groupPages * pageBytes);
const contents = Buffer.allocUnsafeSlow(groupPages * pageBytes);

/**
 * Compresses pages, with their previous contents as the dictionary.
 * @param transactions the pages of each transaction. No page may appear twice
 */
export function encodeDelta(
  transactions: readonly (readonly ChangedPage[])[],
  codec: DeltaCodec,
): DeltaGroup[] {
  const groups: ChangedPage[][] = [];
  for (const pages of transactions) {
    const last = groups.at(-1);
    if (last !== undefined && last.length + pages.length <= sharedGroupPages) {
      last.push(...pages);
      continue;
    }
    for (let first = 0; first < pages.length; first += groupPages) {
      groups.push(pages.slice(first, first + groupPages));
    }
  }
  return groups.map((group) => encodeGroup(group, codec));
}

function encodeGroup(changed: readonly ChangedPage[], codec: DeltaCodec): DeltaGroup {
  let baseBytes = 0;
  const pages = changed.map(({ base, content, number }, at) => {
    copyBytes(content, contents, at * pageBytes);
    if (base !== undefined) {
      copyBytes(base, bases, baseBytes);
      baseBytes += pageBytes;
    }
    return { number, hasBase: base !== undefined };
  });
  const content = contents.subarray(0, pages.length * pageBytes);
  const block = codec.compress(content, bases.subarray(0, baseBytes));
  return { pages, checksum: checksumOf(changed, codec.checksum), block };
}

/**
 * Returns the pages that the leader wrote. This is the only way to get pages from a delta, and it
 * changes nothing and verifies its result. A delta that meets the wrong base, or is replayed twice,
 * therefore yields the right pages or none.
 * @param baseOf returns a page as it was before the entry, or undefined if it was never written.
 * The result need only stay valid until the next call
 * @param arena where to put the pages, instead of in new memory
 * @throws WrongBaseError, or WireError if the delta is malformed
 */
export function expandDelta(
  groups: readonly DeltaGroup[],
  baseOf: (number: number) => Uint8Array | undefined,
  checksum: Checksum,
  arena?: DeltaArena,
): CheckedPage[] {
  const expanded: CheckedPage[] = [];
  for (const group of groups) {
    const { block, pages } = group;
    const baseBytes = pages.reduce((sum, { hasBase }) => sum + (hasBase ? pageBytes : 0), 0);
    const resultBytes = pages.length * pageBytes;
    const window = arena?.take(baseBytes, resultBytes) ?? new Uint8Array(baseBytes + resultBytes);
    let at = 0;
    for (const { hasBase, number } of pages) {
      if (!hasBase) continue;
      copyBytes(baseOf(number) ?? zeros, window, at);
      at += pageBytes;
    }
    decodeLz4Block(block, window, baseBytes);
    const result = pages.map(({ number }, position) => {
      const start = baseBytes + position * pageBytes;
      const content = window.subarray(start, start + pageBytes);
      return { number, content, checksum: checksum(content, 0) };
    });
    if (checksumOf(result, checksum) !== group.checksum) throw new WrongBaseError(group);
    for (const page of result) expanded.push(page);
  }
  return expanded;
}

const zeros = new Uint8Array(pageBytes);
const numberBytes = Buffer.alloc(4);
/** For each bit, what a checksum of just that bit becomes after a page of zeros. */
let afterZeros: Int32Array | undefined;

/**
 * Returns the checksum of the page numbers followed by the pages. A CRC is linear, so this follows
 * from the checksums of the single pages, without another pass over their contents.
 */
function checksumOf(pages: readonly Omit<ChangedPage, 'base'>[], checksum: Checksum): number {
  afterZeros ??= Int32Array.from({ length: 32 }, (_, bit) => checksum(zeros, 2 ** bit));
  let sum = 0;
  for (const { number } of pages) {
    numberBytes.writeUInt32LE(number);
    sum = checksum(numberBytes, sum);
  }
  for (const page of pages) {
    const before = sum;
    sum = page.checksum || checksum(page.content, 0);
    for (let bit = 0; bit < 32; bit++) sum ^= (afterZeros[bit] as number) & -((before >>> bit) & 1);
  }
  return sum >>> 0;
}
