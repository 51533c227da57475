import { loadHashing } from '../../base/hashing.ts';
import { type ArchiveKey, blockBytes, Damage, Packer } from './packing.ts';
import type { Place } from './snapshot-places.ts';

/**
 * The uncompressed size of each part of a snapshot, except the last. It belongs to the format,
 * because a new writer recognizes an archived snapshot by the digests of its parts.
 */
export const partBytes = 16 * 1024 ** 2;

/**
 * A part in which a database has been blanked ends with this mark and a u64: the XXH64 of its new
 * content, seeded with its original digest. Its manifest thus stays valid, and one write suffices.
 */
const blankedMark = Buffer.from('dqlited:blanked!');
const trailerBytes = blankedMark.length + 8;

/** Returns the trailer for a blanked part. A manifest in format 1 has no `digest`. */
export async function trailerOf(content: Buffer, digest = '0'): Promise<Buffer> {
  const trailer = Buffer.concat([blankedMark], trailerBytes);
  const sum = (await loadHashing()).h64Raw(content, BigInt(`0x${digest}`));
  trailer.writeBigUInt64LE(sum, blankedMark.length);
  return trailer;
}

/**
 * Returns the content of an unpacked part, without any trailer.
 * @throws Damage if it is not the part with this digest
 */
export async function contentOfPart(
  name: string,
  part: Buffer,
  digest: string | undefined,
): Promise<Buffer> {
  if (digest !== undefined && (await loadHashing()).h64Raw(part).toString(16) === digest)
    return part;
  const content = part.subarray(0, -trailerBytes);
  if ((await trailerOf(content, digest)).equals(part.subarray(-trailerBytes))) return content;
  if (digest === undefined) return part;
  throw new Damage(name, 'it is not the part that its snapshot lists');
}

/** Like `contentOfPart`, for a part in blocks. It copies them only if the part has been changed. */
export async function blocksOfPart(
  name: string,
  blocks: readonly Buffer[],
  digest: string | undefined,
): Promise<readonly Buffer[]> {
  const hash = (await loadHashing()).create64();
  for (const block of blocks) hash.update(block);
  if (hash.digest().toString(16) === digest) return blocks;
  return [await contentOfPart(name, Buffer.concat(blocks), digest)];
}

/** Returns the numbers of the parts that hold a database. */
export function partsOf([, offset, imageBytes, walBytes]: Place): number[] {
  const before = Math.floor(offset / partBytes);
  const length = Math.ceil((offset + imageBytes + walBytes) / partBytes) - before;
  return Array.from({ length }, (_, at) => before + at + 1);
}

export interface SnapshotPart {
  /** The object to store. */
  readonly bytes: Buffer;
  readonly contentBytes: number;
  /** The XXH64 of the uncompressed content, in hexadecimal. */
  readonly digest: string;
}

/** Splits a snapshot into packed parts, holding only one block of uncompressed data at a time. */
export async function* packedParts(
  chunks: AsyncIterable<Uint8Array>,
  key: ArchiveKey,
): AsyncGenerator<SnapshotPart> {
  const hashing = await loadHashing();
  let packer: Packer | undefined;
  let hash = hashing.create64();
  const finish = (full: Packer): SnapshotPart => {
    const digest = hash.digest().toString(16);
    packer = undefined;
    hash = hashing.create64();
    return { bytes: full.finish(key), contentBytes: full.contentBytes, digest };
  };
  for await (const block of blocksOf(chunks)) {
    packer ??= new Packer(hashing, partBytes);
    packer.add(block);
    hash.update(block);
    if (packer.contentBytes === partBytes) yield finish(packer);
  }
  if (packer !== undefined) yield finish(packer);
}

/** Regroups chunks into compression blocks. Each block is valid only until the next is requested. */
async function* blocksOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  const block = Buffer.allocUnsafe(blockBytes);
  let filled = 0;
  for await (const chunk of chunks) {
    for (let from = 0; from < chunk.length; ) {
      const piece = chunk.subarray(from, from + blockBytes - filled);
      block.set(piece, filled);
      filled += piece.length;
      from += piece.length;
      if (filled < blockBytes) continue;
      yield block;
      filled = 0;
    }
  }
  if (filled > 0) yield block.subarray(0, filled);
}
