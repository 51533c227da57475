import { compressSync, uncompressSync } from 'lz4-napi';
import type { XXHash, XXHashAPI } from 'xxhash-wasm';

/**
 * The format of LZ4 frames (version 1.6.x of its specification), as snapshots use it:
 *
 *   u32 magic 0x184D2204
 *   u8  FLG   version 01, independent blocks, block checksums, content size, content checksum, 0, dictionary
 *   u8  BD    largest block, in bits 4-6: 4 = 64 KiB, 5 = 256 KiB, 6 = 1 MiB, 7 = 4 MiB
 *   u64 content size, if FLG says so
 *   u32 dictionary id, if FLG says so (not supported)
 *   u8  header checksum: the second byte of xxh32 over FLG and everything up to here
 *   blocks { u32 length, top bit set when not compressed; data; u32 xxh32 of data, if FLG says so }
 *   u32 0
 *   u32 xxh32 of the content, if FLG says so
 *
 * Frames that we write always have the content size, which C dqlite needs to allocate its buffer. Their blocks are independent.
 * For the rest see `FrameStyle`. We read every frame that the format allows, except frames with a dictionary.
 */
export const frameMagic = 0x184d2204;

/** Uncompressed length of the blocks that we write. The last block may be shorter. */
export const frameBlockBytes = 65_536;

/** Length of the header that we write. */
export const frameHeaderBytes = 15;

const endMark = Buffer.alloc(4);
const noDictionary = Buffer.alloc(0);
const sizedFlags = 0x68;
const contentChecksumFlag = 0x04;
const blockChecksumFlag = 0x10;
const uncompressedBit = 0x80000000;
/** A linked block may refer to this much of the content before it. */
const dictionaryBytes = 64 * 1024;

/** How a frame is written. */
export interface FrameStyle {
  /** The uncompressed length of the blocks: 65 536, or four times as much. The last one may be shorter. */
  readonly blockBytes: 65_536 | 262_144;
  /** What has a checksum: the whole content, or each compressed block, which takes less time. */
  readonly checksums: 'content' | 'blocks';
}

/** Snapshots: with small blocks writer and reader need little memory. */
const snapshotStyle: FrameStyle = { blockBytes: frameBlockBytes, checksums: 'content' };

/** The fields of a frame's header. */
export interface FrameHeader {
  /** Length of the header itself. */
  readonly sizeBytes: number;
  readonly linkedBlocks: boolean;
  readonly blockChecksums: boolean;
  readonly contentChecksum: boolean;
  readonly contentSize: number | undefined;
  readonly maxBlockBytes: number;
}

/**
 * Encodes one frame in pieces. Call `block` for each block, then `end`, then `header`: the header belongs at the start of
 * the file, but holds the size of the content.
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

  /** The number of content bytes that were encoded so far. */
  get contentSize(): number {
    return this.#contentSize;
  }

  /** The next block: its length word, its bytes, and its checksum if it has one. `content` is copied. */
  block(content: Buffer): readonly Buffer[] {
    this.#content?.update(content);
    this.#contentSize += content.length;
    // The library puts the length of the content before the block. The frame format has no such field.
    const compressed = compressSync(content).subarray(4);
    const isSmaller = compressed.length < content.length;
    const bytes = isSmaller ? compressed : Buffer.from(content);
    const word = wordOf(isSmaller ? bytes.length : bytes.length | uncompressedBit);
    return this.#content === undefined
      ? [word, bytes, wordOf(this.#xxhash.h32Raw(bytes))]
      : [word, bytes];
  }

  /** The bytes after the last block. */
  end(): Buffer {
    if (this.#content === undefined) return endMark;
    return Buffer.concat([endMark, wordOf(this.#content.digest())]);
  }

  /** The bytes before the first block. Call this last. */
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

/** The frame header at the start of a file; a text that says what is wrong when there is none that we can read. */
export function decodeFrameHeader(hash: XXHashAPI, bytes: Buffer): FrameHeader | string {
  if (bytes.length < 7) return 'the frame is cut off in its header';
  const flg = bytes.readUInt8(4);
  const blockCode = (bytes.readUInt8(5) >>> 4) & 7;
  if (flg >>> 6 !== 1) return `unknown frame version ${flg >>> 6}`;
  if ((flg & 1) !== 0) return 'the frame needs a dictionary';
  if (blockCode < 4) return `unknown block size ${blockCode}`;
  const hasSize = (flg & 8) !== 0;
  const sizeBytes = hasSize ? 15 : 7;
  if (bytes.length < sizeBytes) return 'the frame is cut off in its header';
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

/** Decodes the blocks of one frame. Call `block` for each block in order, then `damage`. */
export class FrameDecoder {
  readonly #header: FrameHeader;
  readonly #xxhash: XXHashAPI;
  readonly #content: XXHash<number>;
  /** The last bytes of the content so far, for linked blocks. */
  #dictionary: Buffer = noDictionary;
  #contentSize = 0;

  constructor(hash: XXHashAPI, header: FrameHeader) {
    this.#header = header;
    this.#xxhash = hash;
    this.#content = hash.create32();
  }

  get contentSize(): number {
    return this.#contentSize;
  }

  /**
   * The content of a block, from its length word and its bytes. `checksum` is undefined when the frame has no block
   * checksums.
   *
   * @throws Error that says what is wrong with the block
   */
  block(word: number, bytes: Buffer, checksum: number | undefined): Buffer {
    if (checksum !== undefined && this.#xxhash.h32Raw(bytes) >>> 0 !== checksum) {
      throw new Error('the checksum of a block is wrong');
    }
    const content = isUncompressed(word) ? bytes : this.#uncompress(bytes);
    this.#content.update(content);
    this.#contentSize += content.length;
    if (this.#header.linkedBlocks) this.#remember(content);
    return content;
  }

  /**
   * Checks size and checksum of the whole content, after the last block. Returns a text that says what is wrong, or
   * undefined. `checksum` is the content checksum of the frame, if it has one.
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
 * The content of a block that does not need the ones before it, from its length word and its bytes.
 * @throws Error when the bytes are no such block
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

/** The number of bytes of a block, from its length word. */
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
