import { WireError } from '../base/errors.ts';
import { highestPage, type PartPlace, partPlaceOf, timeAt } from '../protocol/commands.ts';
import { wordBytes } from '../protocol/words.ts';
import type { RestInLog } from '../raft/released-entry.ts';

/** Only parts with up to so many pages can leave them in the log. Servers make smaller ones. */
export const mostPagesInLog = 256;

/** Where the log of this server has the pages of a part, one behind the other. The head of the part comes before them. */
export type PagesInLog = RestInLog;

/** What a part of a transaction says beside the contents of its pages. */
export interface PartHead extends PartPlace {
  /** In milliseconds since 1970. 0: unknown. */
  readonly timeMs: number;
  /** The numbers of its pages. */
  readonly numbers: readonly number[];
}

/** How long the head of an encoded part is, from its first bytes. Undefined: the pages of this command cannot stay in the log. */
export function headBytesOf(command: Buffer): number | undefined {
  const at = partPlaceOf(command) && timeAt(command);
  if (at === undefined || command.length < at + 3 * wordBytes) return undefined;
  const pages = command.readUInt32LE(at + 2 * wordBytes);
  return pages > mostPagesInLog ? undefined : at + (3 + pages) * wordBytes;
}

/** Reads the head of a part. @throws WireError */
export function decodePartHead(head: Buffer): PartHead {
  const place = partPlaceOf(head);
  const at = timeAt(head);
  if (place === undefined || at === undefined || headBytesOf(head) !== head.length) {
    throw new WireError('this is no beginning of a part');
  }
  const numbers: number[] = [];
  for (let from = at + 3 * wordBytes; from < head.length; from += wordBytes) {
    const number = head.readUInt32LE(from);
    if (number === 0 || number > highestPage || head.readUInt32LE(from + 4) !== 0) {
      throw new WireError('a page number is out of range');
    }
    numbers.push(number);
  }
  return { ...place, timeMs: Number(head.readBigUInt64LE(at)), numbers };
}
