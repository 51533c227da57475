import { UsageError } from '../../base/errors.ts';
import { SqlLexer } from '../../base/sql-lexer.ts';
import { markedEncoding } from '../../base/text-file.ts';

/** A script as a stream of chunks. */
export type Chunks = AsyncIterable<string | Buffer> | Iterable<string | Buffer>;

/** The signatures of files that users mistake for scripts. */
const otherFiles: readonly (readonly [signature: string, problem: string])[] = [
  ['SQLite format 3\0', 'is an SQLite file: load it with `dqlited import`'],
  ['\x1f\x8b', 'is compressed with gzip: pipe it through `gunzip -c`'],
  ['PK\x03\x04', 'is a ZIP file: unpack it first'],
];

/**
 * The number of bytes to read before detecting the encoding. It must be small, because a program on
 * the other end of a pipe may send one short statement and then wait for the response.
 */
const minStartBytes = 4;
const lineFeed = 0x0a;
const carriageReturn = 0x0d;

/**
 * Normalizes a script for SQLite. UTF-16 is converted to UTF-8, a byte order mark is stripped, and
 * bare carriage returns that end lines become line feeds. As in `sqlite3`, all other bytes pass
 * through unchanged.
 * @throws UsageError if the input is not a script
 */
export async function* scriptBytes(chunks: Chunks): AsyncGenerator<Buffer> {
  let convert: Converter | undefined;
  let start = Buffer.alloc(0);
  for await (const chunk of chunks) {
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
    if (convert !== undefined) yield convert(bytes, false);
    else {
      start = Buffer.concat([start, bytes]);
      if (start.length < minStartBytes) continue;
      convert = converterFor(start);
      yield convert(start, false);
    }
  }
  yield convert === undefined ? converterFor(start)(start, true) : convert(Buffer.alloc(0), true);
}

type Converter = (chunk: Buffer, isLast: boolean) => Buffer;

function converterFor(start: Buffer): Converter {
  for (const [signature, problem] of otherFiles) {
    const isOther = start.toString('latin1', 0, signature.length) === signature;
    if (isOther) throw new UsageError(`the script ${problem}`);
  }
  const toUtf8 = decoderFor(start);
  let hasBareReturns: boolean | undefined;
  return (chunk, isLast) => {
    let bytes = toUtf8(chunk, isLast);
    if (hasBareReturns === undefined) {
      if (bytes.toString('latin1', 0, 3) === '\xef\xbb\xbf') bytes = bytes.subarray(3);
      hasBareReturns = endsLinesWithReturn(bytes);
    }
    if (!hasBareReturns) return bytes;
    return Buffer.from(bytes.map((byte) => (byte === carriageReturn ? lineFeed : byte)));
  };
}

function decoderFor(start: Buffer): Converter {
  const encoding = markedEncoding(start) ?? 'utf-8';
  if (encoding === 'utf-32') throw new UsageError('the script is in UTF-32: save it as UTF-8');
  if (encoding === 'utf-8') return (chunk) => chunk;
  const decoder = new TextDecoder(encoding, { fatal: true });
  return (chunk, isLast) => {
    try {
      return Buffer.from(decoder.decode(chunk, { stream: !isLast }));
    } catch {
      throw new UsageError(
        'the script begins as UTF-16, but is damaged or continues in another encoding',
      );
    }
  };
}

/**
 * Detects bare carriage returns used as line endings. SQLite ends a comment only at a line feed, so
 * the first comment would swallow the rest of such a script.
 */
function endsLinesWithReturn(start: Buffer): boolean {
  const withoutLast = start.subarray(0, -1);
  if (withoutLast.includes(lineFeed) || !withoutLast.includes(carriageReturn)) return false;
  if (start.at(-1) === lineFeed && start.indexOf(carriageReturn) === start.length - 2) return false;
  const lexer = new SqlLexer(withoutLast);
  while (lexer.nextOfAnyKind()) {
    const isSpace = lexer.kind === 'blank' || lexer.kind === 'comment';
    if (isSpace && start.subarray(lexer.start, lexer.end).includes(carriageReturn)) return true;
  }
  return false;
}
