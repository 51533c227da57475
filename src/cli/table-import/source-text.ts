import { isAscii, isUtf8 } from 'node:buffer';
import { UsageError } from '../../base/errors.ts';
import { markedEncoding } from '../../base/text-file.ts';
import { type ChunkDecoder, decoderFor, InvalidText } from '../../formats/text-decoders.ts';
import type { SourceFile } from './source-file.ts';
import { badLine, countOf } from './table.ts';

/** The signatures of files that users mistake for CSV or JSON. */
const otherFormats: readonly (readonly [start: string, advice: string])[] = [
  ['SQLite format 3\0', 'an SQLite database: leave out --table'],
  ['PK\x03\x04', 'a workbook or a ZIP archive: save the sheet as CSV, or unpack the file'],
  ['\xd0\xcf\x11\xe0', 'a workbook: save the sheet as CSV'],
  ['PAR1', 'a Parquet file: convert it to CSV'],
  ['\x28\xb5\x2f\xfd', 'compressed with zstd: decompress it first'],
  ['\xfd7zXZ', 'compressed with xz: decompress it first'],
  ['BZh91AY', 'compressed with bzip2: decompress it first'],
];

/**
 * The characters for bytes 0x80 to 0x9f in Windows-1252. Some Node.js releases decode them as
 * Latin-1.
 */
const windowsCharacters = '€\x81‚ƒ„…†‡ˆ‰Š‹Œ\x8dŽ\x8f\x90‘’“”•–—˜™š›œ\x9džŸ';

/**
 * Matches byte sequences which suggest that a file is not in Windows-1252: the UTF-8 encodings of
 * common characters, bytes that Windows-1252 leaves unassigned, and five accented letters in a row,
 * which are probably a word in another alphabet.
 */
const unlikeWindows =
  /[\xc2\xc3][\x80-\xbf]|\xe2[\x80\x82][\x80-\xbf]|[\x81\x8d\x8f\x90\x9d]|[\xc0-\xff]{5}/;

/** The maximum length of a UTF-8 character. */
const maxCharacterBytes = 4;

/**
 * The decoded text of a file. Without a byte order mark or --encoding, it is read as UTF-8, falling
 * back to Windows-1252.
 */
export class SourceText {
  readonly name: string;
  /** The encoding detected so far. */
  encoding = 'utf-8';
  readonly #file: SourceFile;
  readonly #named: string | undefined;

  /** @throws UsageError if `encoding` is unknown */
  constructor(file: SourceFile, encoding: string | undefined) {
    this.name = file.name;
    this.#file = file;
    this.#named = encoding === undefined ? undefined : decoderFor(encoding)?.encoding;
    if (encoding !== undefined && this.#named === undefined) {
      throw new UsageError(
        `--encoding ${encoding} is unknown: name one like utf-8 or windows-1250`,
      );
    }
  }

  /** Yields the text from the beginning, without a byte order mark. */
  async *chunks(): AsyncGenerator<string> {
    let decoder: ChunkDecoder | undefined;
    let line = 1;
    const decoded = (bytes: Buffer | undefined): string => {
      try {
        return decoder?.decode(bytes) ?? '';
      } catch (error) {
        if (!(error instanceof Undecodable || error instanceof InvalidText)) throw error;
        const expected = error instanceof Undecodable ? error.expected : decoder?.encoding;
        const cause = `the text is not in ${expected}: name its encoding with --encoding`;
        throw badLine(this.name, line + countOf(error.before, '\n'), cause);
      }
    };
    for await (const bytes of this.#file.bytes()) {
      const isFirst = decoder === undefined;
      decoder ??= this.#decoderFor(bytes);
      const text = decoded(bytes);
      this.encoding = decoder.encoding;
      line += countOf(text, '\n');
      yield isFirst ? text.replace(/^\ufeff+/, '') : text;
    }
    yield decoded(undefined);
    this.encoding = decoder?.encoding ?? this.encoding;
  }

  /** Returns at least the first `length` characters, or the whole text if it is shorter. */
  async start(length: number): Promise<{ text: string; isWhole: boolean }> {
    let text = '';
    for await (const chunk of this.chunks()) {
      if (text.length >= length && chunk !== '') return { text, isWhole: false };
      text += chunk;
    }
    return { text, isWhole: true };
  }

  #decoderFor(first: Buffer): ChunkDecoder {
    const start = first.toString('latin1', 0, 16);
    const advice = otherFormats.find(([magic]) => start.startsWith(magic))?.[1];
    if (advice !== undefined) throw new UsageError(`${this.name} is ${advice}`);
    const encoding = this.#named ?? markedEncoding(first);
    if (encoding === 'utf-32') throw new UsageError(`${this.name} is in UTF-32: save it as UTF-8`);
    if (encoding === undefined || encoding === 'utf-8')
      return new Utf8Decoder(encoding === undefined);
    if (encoding !== 'windows-1252') return decoderFor(encoding) as ChunkDecoder;
    return { encoding, decode: (bytes) => fromWindows(bytes?.toString('latin1') ?? '') };
  }
}

class Undecodable extends Error {
  readonly expected: string;
  /** The chunk's text up to the invalid bytes. */
  readonly before: string;

  constructor(expected: string, before: string) {
    super();
    this.expected = expected;
    this.before = before;
  }
}

/**
 * Decodes UTF-8. If fallback is allowed and the first non-ASCII bytes are not valid UTF-8, it
 * switches to Windows-1252. The text decoded up to then stays valid, because the two encodings
 * agree on ASCII.
 */
class Utf8Decoder implements ChunkDecoder {
  encoding = 'utf-8';
  #mayFallBack: boolean;
  /** The end of the previous chunk, which may be an incomplete character. */
  #rest: Buffer = Buffer.alloc(0);

  constructor(mayTurn: boolean) {
    this.#mayFallBack = mayTurn;
  }

  decode(more: Buffer | undefined): string {
    const all = Buffer.concat([this.#rest, more ?? Buffer.alloc(0)]);
    const bytes = all.subarray(0, more === undefined ? all.length : endOfCharacters(all));
    this.#rest = all.subarray(bytes.length);
    if (isAscii(bytes)) return bytes.toString('latin1');
    if (this.encoding === 'utf-8' && isUtf8(bytes)) {
      this.#mayFallBack = false;
      return bytes.toString();
    }
    const text = bytes.toString('latin1');
    if (this.#mayFallBack && !unlikeWindows.test(text)) {
      this.encoding = 'windows-1252';
      return fromWindows(text);
    }
    const expected = this.#mayFallBack ? 'UTF-8 or Windows-1252 throughout' : 'UTF-8';
    const isTurned = this.encoding !== 'utf-8';
    const before = isTurned ? text.split(unlikeWindows, 1) : bytes.toString().split('\ufffd', 1);
    throw new Undecodable(expected, before.join());
  }
}

/**
 * Returns the offset at which a possibly incomplete multi-byte character starts at the end of
 * `bytes`. Returns `bytes.length` if there is no such character.
 */
function endOfCharacters(bytes: Buffer): number {
  for (let at = bytes.length - 1; at > bytes.length - maxCharacterBytes; at--) {
    if ((bytes[at] ?? 0) >= 0xc0) return at;
  }
  return bytes.length;
}

function fromWindows(latin1: string): string {
  return latin1.replace(/[\x80-\x9f]/g, (byte) =>
    windowsCharacters.charAt(byte.charCodeAt(0) - 0x80),
  );
}
