import { WireError } from '../../base/errors.ts';
import { highestPage, type PartPosition, partPositionOf, timeAt } from '../../protocol/commands.ts';
import { wordBytes } from '../../protocol/words.ts';
import type { RestInLog } from '../../raft/released-entry.ts';

/**
 * A large transaction is split into several log entries, called parts. If a part has at most this
 * many pages, their contents can be left in the on-disk log instead of being loaded into memory.
 * The parts that servers produce are always below this limit.
 */
export const maxPagesInLog = 256;

/**
 * The location in this server's on-disk log of the pages of one transaction part (one of the log
 * entries of a large transaction). The pages are contiguous and follow the part's metadata
 * (`PartHead`).
 */
export type PagesInLog = RestInLog;

/** The metadata of a transaction part: everything except the page contents. */
export interface PartHead extends PartPosition {
  /**
   * The timestamp recorded in the log entry, in milliseconds since the Unix epoch, or 0 if it is
   * unknown.
   */
  readonly timeMs: number;
  /** The page numbers. */
  readonly numbers: readonly number[];
}

/**
 * Returns the length of the metadata (`PartHead`) at the start of an encoded transaction part,
 * given its first bytes. Returns undefined if this command's pages cannot be left in the on-disk
 * log.
 */
export function headBytesOf(command: Buffer): number | undefined {
  const at = partPositionOf(command) && timeAt(command);
  if (at === undefined || command.length < at + 3 * wordBytes) return undefined;
  const pages = command.readUInt32LE(at + 2 * wordBytes);
  return pages > maxPagesInLog ? undefined : at + (3 + pages) * wordBytes;
}

/**
 * Decodes the metadata at the start of a transaction part.
 * @throws WireError
 */
export function decodePartHead(head: Buffer): PartHead {
  const position = partPositionOf(head);
  const at = timeAt(head);
  if (position === undefined || at === undefined || headBytesOf(head) !== head.length) {
    throw new WireError('this is not the start of a part');
  }
  const numbers: number[] = [];
  for (let from = at + 3 * wordBytes; from < head.length; from += wordBytes) {
    const number = head.readUInt32LE(from);
    if (number === 0 || number > highestPage || head.readUInt32LE(from + 4) !== 0) {
      throw new WireError('a page number is out of range');
    }
    numbers.push(number);
  }
  return { ...position, timeMs: Number(head.readBigUInt64LE(at)), numbers };
}
