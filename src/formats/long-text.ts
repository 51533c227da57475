/**
 * A string to be output. A long string is generated lazily in chunks, because a value can be
 * hundreds of megabytes and other work must be able to run between chunks.
 */
export type Text = string | Iterable<string>;

/**
 * The chunk length. It is a multiple of 3, so that the chunks of a blob can be base64-encoded
 * independently.
 */
export const pieceLength = 12 * 1024;

/** Applies `encode` chunk by chunk. `encode` must treat each character independently. */
export function encodedText(text: Text, encode: (piece: string) => string): Text {
  if (typeof text === 'string' && text.length <= pieceLength) return encode(text);
  return encodedPieces(typeof text === 'string' ? piecesOf(text) : text, encode);
}

/** Encodes bytes as hex or base64. */
export function encodedBytes(bytes: Uint8Array, encoding: 'hex' | 'base64'): Text {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return bytes.length <= pieceLength ? buffer.toString(encoding) : bytePieces(buffer, encoding);
}

/** Adds a prefix and a suffix to `text`. */
export function enclosed(opening: string, text: Text, closing: string): Text {
  return typeof text === 'string' ? opening + text + closing : chained([opening, text, closing]);
}

/** Like `Array.join`, but keeps a long result in chunks. */
export function joined(texts: readonly Text[], separator: string): Text {
  let whole = '';
  for (let i = 0; i < texts.length; i++) {
    const text = texts[i];
    if (typeof text !== 'string' || whole.length > pieceLength) return chained(texts, separator);
    whole += i === 0 ? text : separator + text;
  }
  return whole;
}

/** Writes `text` to `target` in chunks. */
export function writeText(
  target: { write(piece: string): Promise<void> },
  text: Text,
): Promise<void> {
  return typeof text === 'string' ? target.write(text) : writePieces(target, text);
}

async function writePieces(
  target: { write(piece: string): Promise<void> },
  pieces: Iterable<string>,
): Promise<void> {
  let held = '';
  for (const piece of pieces) {
    held += piece;
    if (held.length < pieceLength) continue;
    await target.write(held);
    held = '';
  }
  await target.write(held);
}

/** Splits a string into chunks of about `pieceLength` characters. */
export function* piecesOf(text: string): Generator<string> {
  for (let start = 0; start < text.length; ) {
    // Do not split a surrogate pair.
    const splitsPair = (text.codePointAt(start + pieceLength - 1) ?? 0) > 0xffff;
    const end = start + pieceLength + Number(splitsPair);
    yield text.slice(start, end);
    start = end;
  }
}

function* encodedPieces(
  pieces: Iterable<string>,
  encode: (piece: string) => string,
): Generator<string> {
  for (const piece of pieces) yield encode(piece);
}

function* bytePieces(bytes: Buffer, encoding: BufferEncoding): Generator<string> {
  for (let start = 0; start < bytes.length; start += pieceLength) {
    yield bytes.toString(encoding, start, start + pieceLength);
  }
}

/** Combines short texts, because each piece passes through the generators of all enclosing texts. */
function* chained(texts: readonly Text[], separator = ''): Generator<string> {
  let held = '';
  for (const [i, text] of texts.entries()) {
    const isShort = typeof text === 'string' && text.length < pieceLength;
    held += (i > 0 ? separator : '') + (isShort ? text : '');
    if (isShort && held.length < pieceLength) continue;
    yield held;
    held = '';
    if (!isShort) yield* typeof text === 'string' ? [text] : text;
  }
  yield held;
}
