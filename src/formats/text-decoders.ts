import iconv from 'iconv-lite';

/** A streaming text decoder. */
export interface ChunkDecoder {
  /** The canonical name of the encoding. */
  readonly encoding: string;
  /**
   * @param bytes the next chunk, or undefined at the end of the input
   * @throws InvalidText
   */
  decode(bytes: Buffer | undefined): string;
}

/** Thrown if a chunk contains bytes that are invalid in its encoding. */
export class InvalidText extends Error {
  /** The text of the chunk up to the invalid bytes. */
  readonly before: string;

  /** @param text the chunk, with U+FFFD in place of invalid bytes */
  constructor(text: string) {
    super('the text is not valid in its encoding');
    this.before = text.split('\ufffd', 1).join();
  }
}

/**
 * Maps encodings to their iconv-lite names. These are decoded with iconv-lite because Node.js's own
 * tables for them deviate from the Encoding Standard: they lack common characters and silently
 * decode others incorrectly.
 */
const standardTables: Readonly<Record<string, string>> = {
  big5: 'big5hkscs',
  'euc-jp': 'eucjp',
  'euc-kr': 'cp949',
  ibm866: 'cp866',
  shift_jis: 'cp932',
};

/** DOS and Windows code pages, many of which the Encoding Standard does not name. */
const codePage = /^(?:cp|ibm|ms|windows)-?(\d+)$/i;

/**
 * Returns a decoder that rejects invalid bytes, or undefined if the label is not a known encoding.
 */
export function decoderFor(label: string): ChunkDecoder | undefined {
  const encoding = standardName(label);
  if (encoding !== undefined) {
    const table = standardTables[encoding];
    return table === undefined ? builtInDecoder(encoding) : tableDecoder(encoding, table);
  }
  const page = label.trim().replace(codePage, 'cp$1');
  return codePage.test(page) && iconv.encodingExists(page) ? tableDecoder(page, page) : undefined;
}

function standardName(label: string): string | undefined {
  try {
    return new TextDecoder(label).encoding;
  } catch {
    return undefined;
  }
}

function builtInDecoder(encoding: string): ChunkDecoder {
  const decoder = new TextDecoder(encoding, { fatal: true });
  return {
    encoding,
    decode(bytes) {
      try {
        return decoder.decode(bytes, { stream: bytes !== undefined });
      } catch {
        throw new InvalidText(new TextDecoder(encoding).decode(bytes));
      }
    },
  };
}

/**
 * None of these encodings can represent U+FFFD, so that character always indicates invalid bytes.
 */
function tableDecoder(encoding: string, table: string): ChunkDecoder {
  const decoder = iconv.getDecoder(table as Parameters<typeof iconv.getDecoder>[0]);
  return {
    encoding,
    decode(bytes) {
      const text = (bytes === undefined ? decoder.end() : decoder.write(bytes)) ?? '';
      if (text.includes('\ufffd')) throw new InvalidText(text);
      return text;
    },
  };
}
