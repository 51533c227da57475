import { assert } from '../base/assert.ts';
import { WireError } from '../base/errors.ts';
import { type Kind, nameText, uint32, uint64 } from './kinds.ts';
import { type AnyMessageOf, codecOf } from './table.ts';
import { padded, type Reader, Writer, wordBytes } from './words.ts';

/** The page size of every database. */
export const pageBytes = 4096;

/** The highest page number. SQLite stores page numbers in a signed 32-bit integer. */
export const highestPage = 0x7fff_ffff;

/** One page of a database. */
export interface Page {
  /** The first page has the number 1. */
  readonly number: number;
  /** Always `pageBytes` long. */
  readonly content: Uint8Array;
}

/** Whether a command ends its transaction. Only the lowest byte counts. */
const commitFlag: Kind<boolean> = {
  name: 'uint32',
  write(to, value) {
    uint32.write(to, value ? 1 : 0, 0);
  },
  read: (from) => (uint32.read(from, 0) & 0xff) !== 0,
  sample: (random) => random.int(0, 1) === 1,
};

/** A command with at most this many pages copies them one by one. To look for neighbours in memory would take longer. */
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
    const runs = values.length > fewPages ? neighbours(values) : values.map(contentOf);
    for (const run of runs) {
      const at = to.take(run.length);
      to.bytes.set(run, at);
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

/** The contents of the pages. Those that follow each other in memory are one piece: to copy it costs less than to copy each page. */
function* neighbours(values: readonly Page[]): Generator<Uint8Array> {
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

/** The commands in the log: the data of entries of type `command`. The state machine applies them to the databases. */
export const commandTable = {
  open: {
    type: 1,
    schemas: [0],
    doc: 'A database was opened. This command has no effect.',
    fields: { name: nameText },
  },
  frames: {
    type: 2,
    schemas: [0],
    doc: 'The pages that one transaction has changed, in the order of its writes. If the database does not exist, it is created. `time` is the time at which the leader has proposed the transaction, in milliseconds since 1970; C servers write 0, and ignore the field. `truncate` is 0, `commit` is 1.',
    fields: { name: nameText, time: uint64, truncate: uint32, commit: commitFlag, pages },
  },
  undo: {
    type: 3,
    schemas: [0],
    doc: 'Drops the pages of `frames` commands without `commit`. This command has no effect, because such `frames` commands are not accepted.',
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
    doc: 'Some of the pages that a large transaction has changed. `number` counts its parts from 0 on. Nothing of the transaction is visible before its last part, for which `last` is 1. Entries of other databases may stand between the parts. When an entry of another term comes before the last part, the transaction has not happened. C servers do not know this command: a leader uses it only if all members do.',
    fields: { name: nameText, time: uint64, number: uint32, last: commitFlag, pages },
  },
} as const;

/** Any command. Its pages are not copied: they are views of the memory of the log entry. */
export type Command = AnyMessageOf<typeof commandTable>;

/** A command of one kind. */
export type CommandOf<K extends Command['kind']> = Extract<Command, { readonly kind: K }>;

/** Writes, reads and documents commands. */
export const commands = codecOf(commandTable);

const format = 1;

/** Allocates memory that nothing else uses. */
export type Allocate = (size: number) => Buffer;

/** Encodes the command that replicates one transaction, without a time: see `addTime`. The pages are copied into it. */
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

/** Which part of a transaction a command has. */
export interface PartPlace {
  /** The name of the database. */
  readonly name: string;
  /** Counts from 0. */
  readonly number: number;
  /** The transaction ends with this part. */
  readonly last: boolean;
}

/** Encodes a part of a transaction, without a time: see `addTime`. The pages are copied into it. */
export function encodePart(
  place: PartPlace,
  pages: readonly Page[],
  allocate: Allocate = Buffer.allocUnsafeSlow,
): Buffer {
  return encodeCommand({ kind: 'part', time: 0n, ...place, pages }, allocate);
}

/** Which part of a transaction an encoded command has. Undefined: it is another command. Does not read the pages. */
export function partPlaceOf(command: Buffer): PartPlace | undefined {
  if (command[0] !== format || command[1] !== commands.typeOf('part')) return undefined;
  const at = timeAt(command) ?? 0;
  if (command.length < at + 2 * wordBytes) return undefined;
  return {
    name: command.toString('latin1', wordBytes, command.indexOf(0, wordBytes)),
    number: command.readUInt32LE(at + wordBytes),
    last: command[at + wordBytes + 4] !== 0,
  };
}

/** Writes the time into an encoded command with pages that has none yet. Leaves other commands as they are. */
export function addTime(command: Buffer, timeMs: number): void {
  const at = timeAt(command);
  if (at !== undefined && command.readBigUInt64LE(at) === 0n) {
    command.writeBigUInt64LE(BigInt(timeMs), at);
  }
}

/** The time in an encoded command with pages. Undefined: it has none, or is another command. */
export function timeOf(command: Buffer): number | undefined {
  const at = timeAt(command);
  return at === undefined ? undefined : Number(command.readBigUInt64LE(at)) || undefined;
}

/** Where an encoded command with pages has its time. Undefined: it is another command. */
export function timeAt(command: Buffer): number | undefined {
  const type = command[1];
  if (type !== commands.typeOf('frames') && type !== commands.typeOf('part')) return undefined;
  const nameBytes = command.indexOf(0, wordBytes) - wordBytes;
  return wordBytes + padded(nameBytes + 1);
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
 * @throws WireError when the data is not a command, or has pages that no database can have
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
