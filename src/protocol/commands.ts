import { assert } from '../base/assert.ts';
import { copyBytes } from '../base/copy-bytes.ts';
import { WireError } from '../base/errors.ts';
import { type Kind, nameText, uint32, uint64 } from './kinds.ts';
import { type AnyMessageOf, codecOf } from './table.ts';
import { padded, type Reader, Writer, wordBytes } from './words.ts';

/** The page size of every database. */
export const pageBytes = 4096;

/** The largest valid page number. SQLite stores page numbers as signed 32-bit integers. */
export const highestPage = 0x7fff_ffff;

/** One page of a database. */
export interface Page {
  /** The page number, starting at 1. */
  readonly number: number;
  /** Always `pageBytes` long. */
  readonly content: Uint8Array;
}

/**
 * The encoding of the flag that says whether a command completes its transaction. It is a uint32 of
 * which only the low byte is significant.
 */
const commitFlag: Kind<boolean> = {
  name: 'uint32',
  write(to, value) {
    uint32.write(to, value ? 1 : 0, 0);
  },
  read: (from) => (uint32.read(from, 0) & 0xff) !== 0,
  sample: (random) => random.int(0, 1) === 1,
};

/**
 * If a command has no more pages than this, they are copied one by one, which is faster than
 * searching for runs that are contiguous in memory.
 */
const fewPages = 8;

const pages: Kind<readonly Page[]> = {
  name: 'uint32 n; uint32 page size (4096); n × uint64 page number; n × page',
  write(to, values) {
    uint32.write(to, values.length, 0);
    uint32.write(to, pageBytes, 0);
    const numbersAt = to.take(values.length * wordBytes);
    for (const [i, { number }] of values.entries()) {
      to.bytes.writeUInt32LE(number, numbersAt + i * wordBytes);
      to.bytes.writeUInt32LE(0, numbersAt + i * wordBytes + 4);
    }
    const runs = values.length > fewPages ? contiguousRuns(values) : values.map(contentOf);
    for (const run of runs) {
      const at = to.take(run.length);
      copyBytes(run, to.bytes, at);
    }
  },
  read: readPages,
  sample: (random) =>
    Array.from({ length: random.int(0, 3) }, () => ({
      number: random.int(1, highestPage),
      content: Buffer.alloc(pageBytes, random.int(0, 255)),
    })),
};

function contentOf({ content }: Page): Uint8Array {
  assert(content.length === pageBytes, 'a page is 4096 bytes');
  return content;
}

/**
 * Yields the page contents, merging pages that are contiguous in memory. One large copy is cheaper
 * than a copy per page.
 */
function* contiguousRuns(values: readonly Page[]): Generator<Uint8Array> {
  for (let at = 0; at < values.length; ) {
    const { buffer, byteOffset } = (values[at] as Page).content;
    let length = 0;
    for (; at < values.length; at++) {
      const content = contentOf(values[at] as Page);
      if (content.buffer !== buffer || content.byteOffset !== byteOffset + length) break;
      length += pageBytes;
    }
    yield new Uint8Array(buffer, byteOffset, length);
  }
}

/** Pages that are compressed together in a `delta` command. See page-delta.ts. */
export interface DeltaGroup {
  /** `hasBase` says whether the page's previous contents are part of the dictionary. */
  readonly pages: readonly { readonly number: number; readonly hasBase: boolean }[];
  /** The checksum of the page numbers and the new contents. */
  readonly checksum: number;
  /** The new contents, as an LZ4 block. */
  readonly block: Uint8Array;
}

/** The most pages whose LZ4 block is sure to be shorter than 64 KiB. */
export const maxGroupPages = 15;
const groupHeadBytes = 8;
const hasBaseBit = 0x8000_0000;

const deltaGroups: Kind<readonly DeltaGroup[]> = {
  name: 'uint32 number of pages; uint32 n; n × group',
  write(to, groups) {
    const size = groupsBytes(groups);
    let at = to.take(size);
    const { bytes } = to;
    bytes.fill(0, at + size - wordBytes, at + size);
    at = bytes.writeUInt32LE(pageCountOf(groups), at);
    at = bytes.writeUInt32LE(groups.length, at);
    for (const { block, checksum, pages } of groups) {
      at = bytes.writeUInt16LE(pages.length, at);
      at = bytes.writeUInt16LE(block.length, at);
      at = bytes.writeUInt32LE(checksum, at);
      for (const { hasBase, number } of pages) {
        at = bytes.writeUInt32LE(hasBase ? number + hasBaseBit : number, at);
      }
      copyBytes(block, bytes, at);
      at += block.length;
    }
  },
  read: readGroups,
  sample: (random) =>
    Array.from({ length: random.int(1, 3) }, () => ({
      pages: [{ number: random.int(1, highestPage), hasBase: random.int(0, 1) === 1 }],
      checksum: uint32.sample(random, 0),
      block: Buffer.alloc(random.int(1, 50), random.int(0, 255)),
    })),
};

export function pageCountOf(groups: readonly DeltaGroup[]): number {
  return groups.reduce((sum, { pages }) => sum + pages.length, 0);
}

function groupsBytes(groups: readonly DeltaGroup[]): number {
  let size = wordBytes;
  for (const { block, pages } of groups) size += groupHeadBytes + 4 * pages.length + block.length;
  return padded(size);
}

function readGroups(from: Reader): readonly DeltaGroup[] {
  const pageCount = uint32.read(from, 0);
  const groups: DeltaGroup[] = [];
  for (let left = uint32.read(from, 0); left > 0; left--) {
    const head = from.take(groupHeadBytes);
    const count = from.bytes.readUInt16LE(head);
    if (count === 0 || count > maxGroupPages) throw new WireError(`a group of ${count} pages`);
    const pages = [];
    while (pages.length < count) {
      const word = uint32.read(from, 0);
      if ((word & highestPage) === 0) throw new WireError('a page number is out of range');
      pages.push({ number: word & highestPage, hasBase: word >= hasBaseBit });
    }
    const block = from.takeBytes(from.bytes.readUInt16LE(head + 2));
    groups.push({ pages, checksum: from.bytes.readUInt32LE(head + 4), block });
  }
  if (pageCount === 0 || pageCount !== pageCountOf(groups) || from.remaining >= wordBytes) {
    throw new WireError(`the groups of a delta do not add up to ${pageCount} pages`);
  }
  from.take(from.remaining);
  return groups;
}

/**
 * The commands that log entries of type `command` carry. The state machine applies them to the
 * databases.
 */
export const commandTable = {
  open: {
    type: 1,
    schemas: [0],
    doc: 'This command has no effect. A [note](#commands) about the next transaction may follow the name.',
    fields: { name: nameText },
  },
  frames: {
    type: 2,
    schemas: [0],
    doc: 'The pages that one or more transactions changed. The database is created if it does not exist. `time` is when the leader proposed the command, in milliseconds since 1970; C servers write 0 and ignore the field. `truncate` is always 0 and `commit` is always 1.',
    fields: { name: nameText, time: uint64, truncate: uint32, commit: commitFlag, pages },
  },
  undo: {
    type: 3,
    schemas: [0],
    doc: 'This command has no effect in dqlited.',
    fields: { transaction: uint64 },
  },
  checkpoint: {
    type: 4,
    schemas: [0],
    doc: 'The write-ahead log of a database was checkpointed. This command has no effect.',
    fields: { name: nameText },
  },
  part: {
    type: 5,
    schemas: [0],
    doc: 'Some of the pages that a large transaction changed. `number` counts the parts from 0, and `last` is 1 in the final part. None of the transaction is visible before that part. Entries of other databases may come between the parts. If an entry of another term comes before the final part, the transaction is discarded. It is used only if all members support it.',
    fields: { name: nameText, time: uint64, number: uint32, last: commitFlag, pages },
  },
  delta: {
    type: 6,
    schemas: [0],
    doc: 'Like `frames`, but the pages are compressed against their previous contents, in [groups](reference/archive-format.md#deltas). It never creates or deletes a database. It is used only if all members support it.',
    fields: { name: nameText, time: uint64, groups: deltaGroups },
  },
} as const;

/** A decoded command. Its pages are views into the log entry's buffer, not copies. */
export type Command = AnyMessageOf<typeof commandTable>;

/** The command of kind `K`. */
export type CommandOf<K extends Command['kind']> = Extract<Command, { readonly kind: K }>;

/** The codec for commands. */
export const commands = codecOf(commandTable);

const format = 1;

/** Allocates a buffer that does not share its underlying ArrayBuffer with any other buffer. */
export type Allocate = (size: number) => Buffer;

/**
 * Encodes the command that replicates one transaction, copying the pages into it. The timestamp is
 * left at zero for `addTime` to fill in.
 */
export function encodeFrames(
  name: string,
  transactionPages: readonly Page[],
  allocate: Allocate = Buffer.allocUnsafeSlow,
): Buffer {
  const pages = transactionPages;
  return encodeCommand(
    { kind: 'frames', name, time: 0n, truncate: 0, commit: true, pages },
    allocate,
  );
}

/**
 * A large transaction is split across several log entries, each holding one `part` command. This is
 * the position of such a command within its transaction.
 */
export interface PartPosition {
  /** The name of the database. */
  readonly name: string;
  /** The sequence number of the part, starting at 0. */
  readonly number: number;
  /** Whether this part completes the transaction. */
  readonly last: boolean;
}

/**
 * Encodes one part of a transaction, copying the pages into it. The timestamp is left at zero for
 * `addTime` to fill in.
 */
export function encodePart(position: PartPosition, pages: readonly Page[]): Buffer {
  return encodeCommand({ kind: 'part', time: 0n, ...position, pages });
}

/**
 * Returns the position of an encoded `part` command without decoding its pages, or undefined for
 * any other command.
 */
export function partPositionOf(command: Buffer): PartPosition | undefined {
  if (command[0] !== format || command[1] !== commands.typeOf('part')) return undefined;
  const at = timeAt(command) ?? 0;
  if (command.length < at + 2 * wordBytes) return undefined;
  return {
    name: command.toString('latin1', wordBytes, command.indexOf(0, wordBytes)),
    number: command.readUInt32LE(at + wordBytes),
    last: command[at + wordBytes + 4] !== 0,
  };
}

/** Returns the name of the database that an encoded command concerns, without decoding the rest. */
export function databaseOf(command: Buffer): string | undefined {
  if (command[1] === commandTable.undo.type) return undefined;
  return command.toString('latin1', wordBytes, command.indexOf(0, wordBytes));
}

/** Returns whether an encoded command is a `delta`. */
export function isDeltaCommand(command: Buffer): boolean {
  return command[1] === commandTable.delta.type && command[0] === format;
}

/**
 * Returns the size that an encoded command would have with whole pages. The memory and time that it
 * takes to apply a command follow this size, not its length.
 */
export function expandedBytesOf(command: Buffer): number {
  if (!isDeltaCommand(command)) return command.length;
  const at = (timeAt(command) ?? 0) + wordBytes;
  if (command.length < at + wordBytes) return command.length;
  // LZ4 cannot shrink a page to less than this, so a malformed count cannot inflate the result.
  const count = Math.min(command.readUInt32LE(at), command.length >>> 4);
  return at + 2 * wordBytes + count * (wordBytes + pageBytes);
}

/**
 * Sets the timestamp of an encoded command that holds pages, unless it already has one. Other
 * commands are left unchanged.
 */
export function addTime(command: Buffer, timeMs: number): void {
  const at = timeAt(command);
  if (at !== undefined && command.readBigUInt64LE(at) === 0n) {
    command.writeBigUInt64LE(BigInt(timeMs), at);
  }
}

/**
 * Returns the timestamp of an encoded command, or undefined if it has none.
 */
export function timeOf(command: Buffer): number | undefined {
  const at = timeAt(command);
  return at === undefined ? undefined : Number(command.readBigUInt64LE(at)) || undefined;
}

/**
 * Returns the offset of the timestamp in an encoded command that holds pages, or undefined for any
 * other command.
 */
export function timeAt(command: Buffer): number | undefined {
  const type = command[1];
  const { delta, frames, part } = commandTable;
  if (type !== frames.type && type !== part.type && type !== delta.type) return undefined;
  const nameBytes = command.indexOf(0, wordBytes) - wordBytes;
  return wordBytes + padded(nameBytes + 1);
}

/** The offset of a uint32 in a command's first word that C servers and older releases ignore. */
const transactionCountAt = 4;
/** The highest bit of that uint32. See `isAnnotatedCommand`. */
const annotatedBit = 2 ** 31;

/** Records how many transactions an encoded `frames` or `delta` command holds, and returns it. */
export function withTransactionCount(
  command: Buffer,
  count: number | undefined,
  isAnnotated = false,
): Buffer {
  command.writeUInt32LE((count ?? 0) + (isAnnotated ? annotatedBit : 0), transactionCountAt);
  return command;
}

/** Returns how many transactions an encoded command holds, or undefined if it does not say. */
export function transactionCountOf(command: Buffer): number | undefined {
  if (command[1] === commandTable.part.type) return 1;
  return command.readUInt32LE(transactionCountAt) % annotatedBit || undefined;
}

/** Returns whether each transaction in an encoded command has a note, blank unless one precedes it. */
export function isAnnotatedCommand(command: Buffer): boolean {
  return command.readUInt32LE(transactionCountAt) >= annotatedBit;
}

/** Encodes a command. The result is a whole number of words. */
export function encodeCommand(
  command: Command,
  allocate: Allocate = Buffer.allocUnsafeSlow,
): Buffer {
  const to = Writer.into(allocate(sizeOf(command)));
  const at = to.take(wordBytes);
  to.bytes.writeUInt32LE(format | (commands.typeOf(command.kind) << 8), at);
  to.bytes.writeUInt32LE(0, at + 4);
  commands.writeBody(to, command);
  return to.takeBytes();
}

/**
 * Decodes the data of a log entry.
 * @throws WireError if the data is not a valid command or contains invalid pages
 */
export function decodeCommand(data: Buffer): Command {
  if (data.length < wordBytes) throw new WireError('the command is incomplete');
  const [formatByte = 0, type = 0] = data;
  if (formatByte !== format) throw new WireError(`unknown command format ${formatByte}`);
  const command = commands.decode(type, 0, data.subarray(wordBytes));
  if (command === undefined) throw new WireError(`unknown command type ${type}`);
  return command;
}

function sizeOf(command: Command): number {
  if (command.kind === 'undo') return 2 * wordBytes;
  const nameEnd = wordBytes + padded(command.name.length + 1);
  if (command.kind === 'delta') return nameEnd + wordBytes + groupsBytes(command.groups);
  if (command.kind !== 'frames' && command.kind !== 'part') return nameEnd;
  return nameEnd + 3 * wordBytes + command.pages.length * (wordBytes + pageBytes);
}

function readPages(from: Reader): readonly Page[] {
  const count = uint32.read(from, 0);
  const size = uint32.read(from, 0) & 0xffff;
  if (size !== pageBytes) throw new WireError(`the page size is ${size}, not ${pageBytes}`);
  if (from.remaining !== count * (wordBytes + pageBytes)) {
    throw new WireError(`${count} pages do not fill ${from.remaining} bytes`);
  }
  const numbers = from.takeBytes(count * wordBytes);
  const result: Page[] = [];
  for (let i = 0; i < count; i++) {
    const number = numbers.readUInt32LE(i * wordBytes);
    const high = numbers.readUInt32LE(i * wordBytes + 4);
    if (high !== 0 || number === 0 || number > highestPage) {
      throw new WireError('a page number is out of range');
    }
    result.push({ number, content: from.takeBytes(pageBytes) });
  }
  return result;
}
