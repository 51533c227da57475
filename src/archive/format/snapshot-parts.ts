import { loadHashing } from '../../base/hashing.ts';
import { type ArchiveKey, blockBytes, Packer } from './packing.ts';

/**
 * The uncompressed size of each part of a snapshot, except the last. It belongs to the format,
 * because a new writer recognizes an archived snapshot by the digests of its parts.
 */
const partBytes = 16 * 1024 ** 2;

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
