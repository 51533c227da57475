import { WireError } from '../base/errors.ts';
import { type DeltaGroup, maxGroupPages, type Page, pageBytes } from './commands.ts';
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

/** A changed page, with the contents that it replaces if every server is known to have them. */
export interface ChangedPage extends Page {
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
    contents.set(content, at * pageBytes);
    if (base !== undefined) {
      bases.set(base, baseBytes);
      baseBytes += pageBytes;
    }
    return { number, hasBase: base !== undefined };
  });
  const content = contents.subarray(0, pages.length * pageBytes);
  const block = codec.compress(content, bases.subarray(0, baseBytes));
  return { pages, checksum: checksumOf(pages, content, codec.checksum), block };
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
): Page[] {
  const expanded: Page[] = [];
  for (const group of groups) {
    const { block, pages } = group;
    let baseBytes = 0;
    for (const { hasBase, number } of pages) {
      if (!hasBase) continue;
      windows.set(baseOf(number) ?? zeros, baseBytes);
      baseBytes += pageBytes;
    }
    const window = windows.subarray(0, baseBytes + pages.length * pageBytes);
    decodeLz4Block(block, window, baseBytes);
    const result = window.subarray(baseBytes);
    if (checksumOf(pages, result, checksum) !== group.checksum) throw new WrongBaseError(group);
    const copy = arena?.take(result.length) ?? Buffer.allocUnsafeSlow(result.length);
    copy.set(result);
    pages.forEach(({ number }, at) => {
      expanded.push({ number, content: copy.subarray(at * pageBytes, (at + 1) * pageBytes) });
    });
  }
  return expanded;
}

const zeros = new Uint8Array(pageBytes);
/** Room for the dictionary and the result of the largest group. */
const windows = new Uint8Array(2 * maxGroupPages * pageBytes);

function checksumOf(pages: DeltaGroup['pages'], content: Uint8Array, checksum: Checksum): number {
  const numbers = Buffer.allocUnsafe(4 * pages.length);
  for (const [at, { number }] of pages.entries()) numbers.writeUInt32LE(number, 4 * at);
  return checksum(content, checksum(numbers, 0));
}
