// Node.js's own TextDecoder deviates from the Encoding Standard: it silently decodes some characters
// of Windows-1252, Big5 and EUC-KR incorrectly.
import { TextDecoder } from '@exodus/bytes/encoding.js';
import iconv from 'iconv-lite';

/** A streaming text decoder. */
export interface ChunkDecoder {
  /** The canonical name of the encoding. */
  readonly encoding: string;
  /**
   * @param bytes the next chunk, or undefined at the end of the input
   * @throws TypeError if the bytes are invalid in the encoding
   */
  decode(bytes: Buffer | undefined): string;
}

/**
 * Returns a decoder that rejects invalid bytes, or undefined if the label is not a known encoding.
 */
export function decoderFor(label: string): ChunkDecoder | undefined {
  try {
    const decoder = new TextDecoder(label, { fatal: true });
    return {
      encoding: decoder.encoding,
      decode: (bytes) => decoder.decode(bytes, { stream: bytes !== undefined }),
    };
  } catch {
    return codePageDecoder(label);
  }
}

/** Decodes the DOS and Windows code pages that the Encoding Standard lacks, such as cp850. */
function codePageDecoder(label: string): ChunkDecoder | undefined {
  const encoding = `cp${/^(?:cp|ibm|ms|windows)-?(\d+)$/i.exec(label.trim())?.[1]}`;
  if (!iconv.encodingExists(encoding)) return undefined;
  const decoder = iconv.getDecoder(encoding);
  return {
    encoding,
    decode(bytes) {
      const text = (bytes === undefined ? decoder.end() : decoder.write(bytes)) ?? '';
      // No code page can represent U+FFFD, so that character always stands for invalid bytes.
      if (text.includes('\ufffd')) throw new TypeError(`the text is not in ${encoding}`);
      return text;
    },
  };
}
