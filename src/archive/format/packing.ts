import {
  type CipherGCM,
  createCipheriv,
  createDecipheriv,
  type DecipherGCM,
  randomBytes,
} from 'node:crypto';
import type { XXHashAPI } from 'xxhash-wasm';
import { Failure } from '../../base/errors.ts';
import { loadHashing } from '../../base/hashing.ts';
import {
  blockLength,
  decodeFrameHeader,
  FrameDecoder,
  FrameEncoder,
  type FrameStyle,
  frameHeaderBytes,
} from '../../storage/snapshot/lz4-frame.ts';

/**
 * Each object is compressed as a single LZ4 frame, which `lz4 -d` can read. If there is a key, the
 * frame is then encrypted with AES-256-GCM:
 *
 *   8 bytes   "dqlited1"
 *   12 bytes  nonce
 *   the encrypted frame
 *   16 bytes  authentication tag
 */
const encryptedMark = Buffer.from('dqlited1');
const nonceBytes = 12;
const nonceEnd = encryptedMark.length + nonceBytes;
const tagBytes = 16;
const cipher = 'aes-256-gcm';

/** The 32-byte encryption key, or undefined for an unencrypted archive. */
export type ArchiveKey = Buffer | undefined;

/** Thrown when an archived object is corrupt. */
export class Damage extends Failure {
  constructor(name: string, why: string) {
    super(`${name} in the archive is damaged: ${why}`);
  }
}

/** Thrown when an object that the archive refers to does not exist. */
export class MissingObject extends Failure {}

/** Thrown when a working store does not hand out one object, for example from cold storage. */
export class Unreadable extends Failure {
  constructor(name: string, cause: Error) {
    super(`${name} in the archive cannot be read: ${cause.message}`);
  }
}

/** Rethrows any error other than `Unreadable`. */
export function unlessUnreadable(error: unknown): undefined {
  if (!(error instanceof Unreadable)) throw error;
}

/** Thrown when an object cannot be decrypted. Corruption and a wrong key look the same. */
export class Undecryptable extends Failure {}

/** Rethrows any error other than `Unreadable` and `Undecryptable`. */
export function unlessInaccessible(error: unknown): undefined {
  if (!(error instanceof Undecryptable)) unlessUnreadable(error);
}

/** Returns true if a stored object is encrypted. */
export function isEncrypted(bytes: Buffer): boolean {
  return bytes.subarray(0, encryptedMark.length).equals(encryptedMark);
}

/**
 * All data written to the cluster passes through this compression, so its CPU cost matters.
 * Checksum only the compressed blocks, which are much smaller than the input.
 */
const style: FrameStyle = { blockBytes: 262_144, checksums: 'blocks' };
/** The amount of content that is compressed at a time. */
export const { blockBytes } = style;
/** Each block has a length and a checksum. An incompressible block is stored as it is. */
const blockOverheadBytes = 8;

/** Compresses the concatenation of `parts`, and encrypts it if there is a key. */
export async function pack(parts: readonly Uint8Array[], key: ArchiveKey): Promise<Buffer> {
  const contentBytes = parts.reduce((sum, { length }) => sum + length, 0);
  const packer = new Packer(await loadHashing(), contentBytes);
  for (const block of blocksOf(parts)) packer.add(block);
  // Copy the result, so that an object that waits for upload does not retain the unused space.
  return Buffer.from(packer.finish(key));
}

/** Builds one object block by block, in a single buffer that is large enough for the worst case. */
export class Packer {
  readonly #encoder: FrameEncoder;
  readonly #buffer: Buffer;
  #end = nonceEnd + frameHeaderBytes;

  constructor(hashing: XXHashAPI, maxContentBytes: number) {
    this.#encoder = new FrameEncoder(hashing, style);
    // The extra block leaves room for the frame's end mark.
    const framingBytes = (Math.ceil(maxContentBytes / blockBytes) + 1) * blockOverheadBytes;
    this.#buffer = Buffer.allocUnsafe(this.#end + maxContentBytes + framingBytes + tagBytes);
  }

  get contentBytes(): number {
    return this.#encoder.contentSize;
  }

  /** Compresses the next block. Every block but the last must be `blockBytes` long. */
  add(block: Buffer): void {
    for (const bytes of this.#encoder.transientBlock(block)) this.#append(bytes);
  }

  /** Returns the object, which is encrypted in place if there is a key. */
  finish(key: ArchiveKey): Buffer {
    this.#append(this.#encoder.end());
    const frame = this.#buffer.subarray(nonceEnd, this.#end);
    frame.set(this.#encoder.header());
    if (key === undefined) return frame;
    const nonce = randomBytes(nonceBytes);
    const encryption = createCipheriv(cipher, key, nonce);
    transform(encryption, frame, frame);
    encryption.final();
    this.#append(encryption.getAuthTag());
    this.#buffer.set(Buffer.concat([encryptedMark, nonce]));
    return this.#buffer.subarray(0, this.#end);
  }

  #append(bytes: Buffer): void {
    this.#buffer.set(bytes, this.#end);
    this.#end += bytes.length;
  }
}

/** Encrypts or decrypts one block at a time, because each call allocates twice its input. */
function transform(gcm: CipherGCM | DecipherGCM, from: Buffer, to: Buffer): void {
  // GCM is a stream mode, so each call returns exactly as many bytes as it is given.
  for (let at = 0; at < from.length; at += blockBytes) {
    to.set(gcm.update(from.subarray(at, at + blockBytes)), at);
  }
}

/** Merges parts that are contiguous in memory, as log entries typically are. */
function* contiguousRuns(parts: readonly Uint8Array[]): Generator<Uint8Array> {
  for (let at = 0; at < parts.length; ) {
    const { buffer, byteOffset } = parts[at] as Uint8Array;
    let end = byteOffset;
    for (; parts[at]?.buffer === buffer && parts[at]?.byteOffset === end; at++) {
      end += parts[at]?.length ?? 0;
    }
    yield new Uint8Array(buffer, byteOffset, end - byteOffset);
  }
}

/**
 * Regroups the parts into compression blocks. Each block is valid only until the next is requested.
 */
function* blocksOf(parts: readonly Uint8Array[]): Generator<Buffer> {
  const block = Buffer.allocUnsafe(style.blockBytes);
  let filled = 0;
  for (const part of contiguousRuns(parts)) {
    for (let from = 0; from < part.length; ) {
      if (filled === 0 && part.length - from >= block.length) {
        yield Buffer.from(part.buffer, part.byteOffset + from, block.length);
        from += block.length;
        continue;
      }
      const piece = part.subarray(from, from + block.length - filled);
      block.set(piece, filled);
      filled += piece.length;
      from += piece.length;
      if (filled < block.length) continue;
      yield block;
      filled = 0;
    }
  }
  if (filled > 0) yield block.subarray(0, filled);
}

/**
 * Decrypts and decompresses an object.
 * @throws Failure if the object is corrupt, or the key is missing or wrong
 */
export async function unpack(name: string, bytes: Buffer, key: ArchiveKey): Promise<Buffer> {
  return Buffer.concat(await unpackBlocks(name, bytes, key));
}

/** Like `unpack`, but saves a copy of the content. The blocks may share memory with `bytes`. */
export async function unpackBlocks(
  name: string,
  bytes: Buffer,
  key: ArchiveKey,
): Promise<Buffer[]> {
  if (isEncrypted(bytes) && key === undefined) {
    throw new Undecryptable(`the archive is encrypted: specify the key with --backup-key-file`);
  }
  const frame = isEncrypted(bytes) && key !== undefined ? decrypt(name, bytes, key) : bytes;
  try {
    return await uncompress(frame);
  } catch (error) {
    throw new Damage(
      name,
      error instanceof RangeError ? 'it is truncated' : (error as Error).message,
    );
  }
}

function decrypt(name: string, bytes: Buffer, key: Buffer): Buffer {
  try {
    const decryption = createDecipheriv(
      cipher,
      key,
      bytes.subarray(encryptedMark.length, nonceEnd),
      { authTagLength: tagBytes },
    );
    decryption.setAuthTag(bytes.subarray(-tagBytes));
    const frame = Buffer.allocUnsafe(bytes.length - nonceEnd - tagBytes);
    transform(decryption, bytes.subarray(nonceEnd, -tagBytes), frame);
    // GCM is a stream mode, so this only checks the tag.
    decryption.final();
    return frame;
  } catch {
    throw new Undecryptable(`${name} in the archive is damaged, or was encrypted with another key`);
  }
}

async function uncompress(frame: Buffer): Promise<Buffer[]> {
  const hash = await loadHashing();
  const header = decodeFrameHeader(hash, frame.subarray(0, 15));
  if (typeof header === 'string') throw new Error(header);
  const decoder = new FrameDecoder(hash, header);
  const blocks: Buffer[] = [];
  let at = header.sizeBytes;
  let word = frame.readUInt32LE(at);
  while (word !== 0) {
    const end = at + 4 + blockLength(word);
    const checksum = header.blockChecksums ? frame.readUInt32LE(end) : undefined;
    if (end > frame.length) throw new Error('it is truncated');
    blocks.push(decoder.block(word, frame.subarray(at + 4, end), checksum));
    at = end + (header.blockChecksums ? 4 : 0);
    word = frame.readUInt32LE(at);
  }
  const damage = decoder.damage(header.contentChecksum ? frame.readUInt32LE(at + 4) : undefined);
  if (damage !== undefined) throw new Error(damage);
  return blocks;
}
