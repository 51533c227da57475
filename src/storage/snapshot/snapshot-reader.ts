import type { XXHashAPI } from 'xxhash-wasm';
import { loadHashing } from '../../base/hashing.ts';
import { snapshotFormat } from '../../protocol/snapshot-content.ts';
import type { Disk, ReadableFile } from '../disk/disk.ts';
import { StorageError } from '../errors.ts';
import { keepFiles } from '../recovery/findings.ts';
import {
  blockLength,
  decodeFrameHeader,
  FrameDecoder,
  type FrameHeader,
  frameMagic,
} from './lz4-frame.ts';

/**
 * Reads a snapshot's data file. This is an LZ4 frame, or the raw contents if it was written by a C
 * server with compression disabled.
 */
export class SnapshotReader {
  readonly path: string;
  readonly #file: ReadableFile;
  readonly #hash: XXHashAPI;
  /** Undefined if the file is not compressed. */
  readonly #header: FrameHeader | undefined;

  private constructor(
    path: string,
    file: ReadableFile,
    hash: XXHashAPI,
    header: FrameHeader | undefined,
  ) {
    this.path = path;
    this.#file = file;
    this.#hash = hash;
    this.#header = header;
  }

  /**
   * Opens a snapshot's data file and detects whether it is compressed.
   * @throws StorageError if the file is neither a valid LZ4 frame nor an uncompressed snapshot
   */
  static async open(disk: Disk, path: string): Promise<SnapshotReader> {
    const hash = await loadHashing();
    const file = await disk.openForReading(path);
    try {
      const start = Buffer.alloc(15);
      const bytes = start.subarray(0, await file.read(start, 0));
      if (bytes.length < 4 || bytes.readUInt32LE(0) !== frameMagic) {
        const isContent = bytes.length < 8 || bytes.readBigUInt64LE(0) === BigInt(snapshotFormat);
        if (!isContent)
          throw new StorageError(path, 0, 'these bytes are not the start of a snapshot', keepFiles);
        return new SnapshotReader(path, file, hash, undefined);
      }
      const header = decodeFrameHeader(hash, bytes);
      if (typeof header === 'string') throw new StorageError(path, 0, header, keepFiles);
      return new SnapshotReader(path, file, hash, header);
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  get compressed(): boolean {
    return this.#header !== undefined;
  }

  /**
   * Returns the uncompressed length. If the frame does not record it, this reads the entire file.
   */
  async contentSize(): Promise<number> {
    if (this.#header === undefined) return this.#file.sizeBytes;
    return this.#header.contentSize ?? this.verify();
  }

  /** Reads and verifies the entire file, and returns the uncompressed length. */
  async verify(): Promise<number> {
    let size = 0;
    for await (const chunk of this.chunks()) size += chunk.length;
    return size;
  }

  /**
   * Streams the contents from the beginning. May be called repeatedly. The last chunk is withheld
   * until the checksum has been verified, because a consumer that knows the size, such as a follower,
   * accepts the contents as soon as it has them all.
   *
   * @throws StorageError at the first corruption
   */
  chunks(): AsyncGenerator<Buffer> {
    return this.#header === undefined ? this.#bareChunks() : this.#frameChunks(this.#header);
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  async *#bareChunks(): AsyncGenerator<Buffer> {
    const { sizeBytes } = this.#file;
    for (let offset = 0; offset < sizeBytes; offset += readBytes) {
      yield await this.#read(offset, Math.min(readBytes, sizeBytes - offset));
    }
  }

  async *#frameChunks(header: FrameHeader): AsyncGenerator<Buffer> {
    const decoder = new FrameDecoder(this.#hash, header);
    const checksumBytes = header.blockChecksums ? 4 : 0;
    let offset = header.sizeBytes;
    let word = (await this.#read(offset, 4)).readUInt32LE(0);
    let block: Buffer | undefined;
    while (word !== 0) {
      if (block !== undefined) yield block;
      const length = blockLength(word);
      if (length > header.maxBlockBytes) throw this.#damaged(offset, 'a block is too long');
      // Also read the 4-byte length field of the next block, so that each block takes only one
      // read.
      const bytes = await this.#read(offset + 4, length + checksumBytes + 4);
      const checksum = header.blockChecksums ? bytes.readUInt32LE(length) : undefined;
      block = this.#decode(decoder, offset, word, bytes.subarray(0, length), checksum);
      offset += 4 + length + checksumBytes;
      word = bytes.readUInt32LE(length + checksumBytes);
    }
    await this.#checkEnd(header, decoder, offset + 4);
    if (block !== undefined) yield block;
  }

  #decode(
    decoder: FrameDecoder,
    offset: number,
    word: number,
    bytes: Buffer,
    checksum: number | undefined,
  ): Buffer {
    try {
      return decoder.block(word, bytes, checksum);
    } catch (error) {
      const detail = error instanceof Error ? error.message : String(error);
      throw this.#damaged(offset, `a block cannot be decompressed (${detail})`);
    }
  }

  async #checkEnd(header: FrameHeader, decoder: FrameDecoder, offset: number): Promise<void> {
    const checksumBytes = header.contentChecksum ? 4 : 0;
    const checksum = header.contentChecksum
      ? (await this.#read(offset, checksumBytes)).readUInt32LE(0)
      : undefined;
    const what = decoder.damage(checksum);
    if (what !== undefined) throw this.#damaged(offset, what);
    if (this.#file.sizeBytes !== offset + checksumBytes) {
      throw this.#damaged(offset + checksumBytes, 'there are extra bytes after the frame');
    }
  }

  async #read(offset: number, length: number): Promise<Buffer> {
    if (offset + length > this.#file.sizeBytes) {
      throw this.#damaged(this.#file.sizeBytes, 'the file is truncated');
    }
    const bytes = Buffer.allocUnsafe(length);
    const count = await this.#file.read(bytes, offset);
    if (count < length) throw this.#damaged(offset + count, 'the file is truncated');
    return bytes;
  }

  #damaged(offset: number, what: string): StorageError {
    return new StorageError(this.path, offset, what, keepFiles);
  }
}

const readBytes = 256 * 1024;
