import { loadHashing } from '../../base/hashing.ts';
import { createAndKeep, createDurably, type Disk } from '../disk/disk.ts';
import { FrameEncoder, frameBlockBytes, frameHeaderBytes } from './lz4-frame.ts';

/**
 * Compresses a snapshot's contents into a new file, syncs it, and returns the uncompressed length.
 * Memory use is small regardless of the snapshot's size.
 * @param keeps whether to keep the partial file if `chunks` fails, instead of removing it
 */
export async function writeSnapshotData(
  disk: Disk,
  path: string,
  chunks: AsyncIterable<Uint8Array>,
  keeps = false,
): Promise<number> {
  const encoder = new FrameEncoder(await loadHashing());
  const create = keeps ? createAndKeep : createDurably;
  return create(disk, path, async (file) => {
    // The output buffer is reused, because fresh buffers would pile up faster than they are garbage
    // collected. It is flushed once it holds `flushBytes`, so it needs room beyond that for one
    // more block and its 4-byte length field.
    const output = Buffer.allocUnsafe(flushBytes + 4 + frameBlockBytes);
    let outputBytes = 0;
    let offset = frameHeaderBytes;

    async function emit(...pieces: readonly Buffer[]): Promise<void> {
      for (const piece of pieces) {
        output.set(piece, outputBytes);
        outputBytes += piece.length;
      }
      if (outputBytes >= flushBytes) await flush();
    }

    async function flush(): Promise<void> {
      await file.write(output.subarray(0, outputBytes), offset);
      offset += outputBytes;
      outputBytes = 0;
    }

    try {
      for await (const block of blocksOf(chunks)) await emit(...encoder.transientBlock(block));
    } catch (error) {
      if (keeps) await flush().catch(() => {});
      throw error;
    }
    await emit(encoder.end());
    await flush();
    await file.write(encoder.header(), 0);
    return encoder.contentSize;
  });
}

/** The size of each write, which spans a few blocks. */
const flushBytes = 256 * 1024;

/**
 * Regroups chunks of any size into blocks. Each block is only valid until the next one is
 * requested.
 */
async function* blocksOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  const block = Buffer.alloc(frameBlockBytes);
  let filled = 0;
  for await (const chunk of chunks) {
    for (let from = 0; from < chunk.length; ) {
      const piece = chunk.subarray(from, from + frameBlockBytes - filled);
      block.set(piece, filled);
      filled += piece.length;
      from += piece.length;
      if (filled === frameBlockBytes) {
        yield block;
        filled = 0;
      }
    }
  }
  if (filled > 0) yield block.subarray(0, filled);
}
