import { getBOMEncoding } from '@exodus/bytes/encoding.js';
import { UsageError } from '../../base/errors.ts';
import { markedEncoding } from '../../base/text-file.ts';
import { type ChunkDecoder, decoderFor } from '../../formats/text-decoders.ts';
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

/** The text of a file. It is UTF-8, unless a byte order mark or --encoding says otherwise. */
export class SourceText {
  readonly name: string;
  /** The encoding, which is known once the start of the file has been read. */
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

  /**
   * Yields the text from the beginning, without a byte order mark.
   * @throws Failure with the line of the first invalid byte
   */
  async *chunks(): AsyncGenerator<string> {
    let decoder: ChunkDecoder | undefined;
    let validBytes = 0;
    const decoded = async (bytes: Buffer | undefined): Promise<string> => {
      try {
        return decoder?.decode(bytes) ?? '';
      } catch {
        const cause = `the text is not in ${this.encoding}: name its encoding with --encoding, such as windows-1252 for Western European files from Excel`;
        throw badLine(this.name, await this.#firstInvalidLine(validBytes), cause);
      }
    };
    for await (const bytes of this.#file.bytes()) {
      decoder ??= this.#decoderFor(bytes);
      const text = await decoded(bytes);
      yield validBytes === 0 ? text.replace(/^\ufeff+/, '') : text;
      validBytes += bytes.length;
    }
    yield await decoded(undefined);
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
    const named = getBOMEncoding(first) === null ? this.#named : undefined;
    this.encoding = named ?? markedEncoding(first) ?? 'utf-8';
    const decoder = decoderFor(this.encoding);
    if (decoder === undefined) throw new UsageError(`${this.name} is in UTF-32: save it as UTF-8`);
    return decoder;
  }

  /** A decoder does not say where it failed, so this repeats the rest one byte at a time. */
  async #firstInvalidLine(validBytes: number): Promise<number> {
    const decoder = decoderFor(this.encoding) as ChunkDecoder;
    let [line, offset] = [1, 0];
    try {
      for await (const bytes of this.#file.bytes()) {
        for (let at = 0; at < bytes.length; ) {
          const piece = bytes.subarray(at, Math.max(at + 1, validBytes - offset));
          line += countOf(decoder.decode(piece), '\n');
          at += piece.length;
        }
        offset += bytes.length;
      }
    } catch (error) {
      if (!(error instanceof TypeError)) throw error;
    }
    return line;
  }
}
