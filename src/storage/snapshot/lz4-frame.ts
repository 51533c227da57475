import { compressSync, uncompressSync } from 'lz4-napi';
import type { XXHash, XXHashAPI } from 'xxhash-wasm';

/**
 * The LZ4 frame format (specification version 1.6.x), as used by snapshots:
 *
 *   u32 magic 0x184D2204
 *   u8  FLG   version 01, independent blocks, block checksums, content size,
 *             content checksum, 0, dictionary
 *   u8  BD    maximum block size, in bits 4-6: 4 = 64 KiB, 5 = 256 KiB, 6 = 1 MiB, 7 = 4 MiB
 *   u64 content size, if set in FLG
 *   u32 dictionary id, if set in FLG (not supported)
 *   u8  header checksum: the second byte of the xxh32 of everything from FLG to here
 *   blocks { u32 length, top bit set if uncompressed; data; u32 xxh32 of data, if set in FLG }
 *   u32 0
 *   u32 xxh32 of the content, if set in FLG
 *
 * The frames that we write always have independent blocks and include the content size, which C
 * dqlite needs to allocate its buffer. See `FrameStyle` for the remaining choices. We can read any
 * valid frame that does not use a dictionary.
 */
export const frameMagic = 0x184d2204;

/** The uncompressed length of the blocks that we write. The last block may be shorter. */
export const frameBlockBytes = 65_536;

/** The length of the header that we write. */
export const frameHeaderBytes = 15;

const endMark = Buffer.alloc(4);
const noDictionary = Buffer.alloc(0);
const sizedFlags = 0x68;
const contentChecksumFlag = 0x04;
const blockChecksumFlag = 0x10;
const uncompressedBit = 0x80000000;
/** How far back into the preceding content a linked block may refer. */
const dictionaryBytes = 64 * 1024;

/** The options for writing a frame. */
export interface FrameStyle {
  /** The uncompressed block size: 64 KiB or 256 KiB. The last block may be shorter. */
  readonly blockBytes: 65_536 | 262_144;
  /** Whether to checksum the content as a whole, or each compressed block, which is faster. */
  readonly checksums: 'content' | 'blocks';
}

/** Snapshots use small blocks, so that both writer and reader need little memory. */
const snapshotStyle: FrameStyle = { blockBytes: frameBlockBytes, checksums: 'content' };

/** A decoded frame header. */
export interface FrameHeader {
  /** The length of the header itself. */
  readonly sizeBytes: number;
  readonly linkedBlocks: boolean;
  readonly blockChecksums: boolean;
  readonly contentChecksum: boolean;
  readonly contentSize: number | undefined;
  readonly maxBlockBytes: number;
}

/**
 * Encodes one frame incrementally. Call `transientBlock` for each block, then `end`, then `header`.
 * The header goes at the start of the file, but is produced last because it contains the content
 * size.
 */
export class FrameEncoder {
  readonly #xxhash: XXHashAPI;
  readonly #content: XXHash<number> | undefined;
  readonly #style: FrameStyle;
  #contentSize = 0;

  constructor(hash: XXHashAPI, style = snapshotStyle) {
    this.#xxhash = hash;
    this.#style = style;
    this.#content = style.checksums === 'content' ? hash.create32() : undefined;
  }

  /** The number of content bytes encoded so far. */
  get contentSize(): number {
    return this.#contentSize;
  }

  /**
   * Encodes the next block, returning its 4-byte length field, its bytes and, if enabled, its
   * checksum. If `content` is incompressible, the result references it directly, so the caller must
   * not modify it until the result has been written.
   */
  transientBlock(content: Buffer): readonly Buffer[] {
    this.#content?.update(content);
    this.#contentSize += content.length;
    // Strip the uncompressed length that the library prepends to the block, since the frame format
    // has no such field.
    const compressed = compressSync(content).subarray(4);
    const isSmaller = compressed.length < content.length;
    const bytes = isSmaller ? compressed : content;
    const word = wordOf(isSmaller ? bytes.length : bytes.length | uncompressedBit);
    return this.#content === undefined
      ? [word, bytes, wordOf(this.#xxhash.h32Raw(bytes))]
      : [word, bytes];
  }

  /** Returns the trailer that follows the last block. */
  end(): Buffer {
    if (this.#content === undefined) return endMark;
    return Buffer.concat([endMark, wordOf(this.#content.digest())]);
  }

  /** Returns the header that precedes the first block. Call this last. */
  header(): Buffer {
    const { blockBytes, checksums } = this.#style;
    const checksumFlag = checksums === 'content' ? contentChecksumFlag : blockChecksumFlag;
    const bytes = Buffer.alloc(frameHeaderBytes);
    bytes.writeUInt32LE(frameMagic, 0);
    bytes.writeUInt8(sizedFlags | checksumFlag, 4);
    bytes.writeUInt8(blockBytes === frameBlockBytes ? 0x40 : 0x50, 5);
    bytes.writeBigUInt64LE(BigInt(this.#contentSize), 6);
    bytes.writeUInt8(headerChecksum(this.#xxhash, bytes.subarray(4, 14)), 14);
    return bytes;
  }
}

/**
 * Decodes the frame header at the start of a file. If it is invalid or unsupported, returns a
 * string that describes the problem.
 */
export function decodeFrameHeader(hash: XXHashAPI, bytes: Buffer): FrameHeader | string {
  if (bytes.length < 7) return 'the frame is truncated in its header';
  const flg = bytes.readUInt8(4);
  const blockCode = (bytes.readUInt8(5) >>> 4) & 7;
  if (flg >>> 6 !== 1) return `unknown frame version ${flg >>> 6}`;
  if ((flg & 1) !== 0) return 'the frame needs a dictionary';
  if (blockCode < 4) return `unknown block size ${blockCode}`;
  const hasSize = (flg & 8) !== 0;
  const sizeBytes = hasSize ? 15 : 7;
  if (bytes.length < sizeBytes) return 'the frame is truncated in its header';
  if (headerChecksum(hash, bytes.subarray(4, sizeBytes - 1)) !== bytes.readUInt8(sizeBytes - 1)) {
    return 'the checksum of the frame header is wrong';
  }
  return {
    sizeBytes,
    linkedBlocks: (flg & 0x20) === 0,
    blockChecksums: (flg & 0x10) !== 0,
    contentChecksum: (flg & 4) !== 0,
    contentSize: hasSize ? Number(bytes.readBigUInt64LE(6)) : undefined,
    maxBlockBytes: 2 ** (8 + 2 * blockCode),
  };
}

/**
 * Decodes the blocks of one LZ4 frame. Call `block` for each block in order, and then call `damage`
 * to verify the frame as a whole.
 */
export class FrameDecoder {
  readonly #header: FrameHeader;
  readonly #xxhash: XXHashAPI;
  readonly #content: XXHash<number>;
  /** The most recently decoded content, which linked blocks may refer to. */
  #dictionary: Buffer = noDictionary;
  #contentSize = 0;

  constructor(hash: XXHashAPI, header: FrameHeader) {
    this.#header = header;
    this.#xxhash = hash;
    this.#content = hash.create32();
  }

  /**
   * Decodes a block, given its 4-byte length field (`word`) and its bytes. `checksum` is undefined
   * if the frame has no block checksums.
   *
   * @throws Error describing what is wrong with the block
   */
  block(word: number, bytes: Buffer, checksum: number | undefined): Buffer {
    if (checksum !== undefined && this.#xxhash.h32Raw(bytes) >>> 0 !== checksum) {
      throw new Error('the checksum of a block is wrong');
    }
    const content = isUncompressed(word) ? bytes : this.#uncompress(bytes);
    if (this.#header.contentChecksum) this.#content.update(content);
    this.#contentSize += content.length;
    if (this.#header.linkedBlocks) this.#remember(content);
    return content;
  }

  /**
   * Verifies the size and checksum of the entire content after the last block. Returns a
   * description of the problem, or undefined if there is none. `checksum` is the frame's content
   * checksum, if it has one.
   */
  damage(checksum: number | undefined): string | undefined {
    const { contentSize } = this.#header;
    if (contentSize !== undefined && contentSize !== this.#contentSize) {
      return `the frame holds ${this.#contentSize} bytes instead of ${contentSize}`;
    }
    if (checksum !== undefined && this.#content.digest() >>> 0 !== checksum) {
      return 'the checksum of the content is wrong';
    }
    return undefined;
  }

  #uncompress(bytes: Buffer): Buffer {
    return uncompressed(bytes, this.#header.maxBlockBytes, this.#dictionary);
  }

  #remember(content: Buffer): void {
    this.#dictionary =
      content.length >= dictionaryBytes
        ? content.subarray(content.length - dictionaryBytes)
        : Buffer.concat([this.#dictionary.subarray(content.length - dictionaryBytes), content]);
  }
}

/**
 * Decodes a block that does not refer to earlier blocks, given its 4-byte length field (`word`) and
 * its bytes.
 * @throws Error if the bytes are not a valid independent block
 */
export function decodeBlock(word: number, bytes: Buffer): Buffer {
  return isUncompressed(word) ? bytes : uncompressed(bytes, frameBlockBytes, noDictionary);
}

function uncompressed(bytes: Buffer, maxBytes: number, dictionary: Buffer): Buffer {
  const sized = Buffer.allocUnsafe(4 + bytes.length);
  sized.writeUInt32LE(maxBytes, 0);
  bytes.copy(sized, 4);
  return dictionary.length === 0 ? uncompressSync(sized) : uncompressSync(sized, dictionary);
}

/** Extracts a block's byte count from its 4-byte length field, whose top bit is a flag. */
export function blockLength(word: number): number {
  return word & ~uncompressedBit;
}

function wordOf(value: number): Buffer {
  const word = Buffer.alloc(4);
  word.writeUInt32LE(value >>> 0);
  return word;
}

function isUncompressed(word: number): boolean {
  return word >= uncompressedBit;
}

function headerChecksum(hash: XXHashAPI, descriptor: Buffer): number {
  return (hash.h32Raw(descriptor) >>> 8) & 0xff;
}
