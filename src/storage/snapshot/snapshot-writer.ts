import { loadHashing } from '../../base/hashing.ts';
import { createAndKeep, createDurably, type Disk } from '../disk/disk.ts';
import { FrameEncoder, frameBlockBytes, frameHeaderBytes } from './lz4-frame.ts';

/**
 * Compresses the content of a snapshot into a new file and syncs the file. Returns the length of the content. Needs little
 * memory, however long the content is.
 * @param keeps when `chunks` fail, the file stays with what has come before. Otherwise it is removed again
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
    let output: Buffer[] = [];
    let outputBytes = 0;
    let offset = frameHeaderBytes;

    async function emit(...pieces: readonly Buffer[]): Promise<void> {
      output.push(...pieces);
      for (const piece of pieces) outputBytes += piece.length;
      if (outputBytes >= flushBytes) await flush();
    }

    async function flush(): Promise<void> {
      await file.write(Buffer.concat(output, outputBytes), offset);
      offset += outputBytes;
      output = [];
      outputBytes = 0;
    }

    try {
      for await (const block of blocksOf(chunks)) await emit(...encoder.block(block));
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

/** Written at once: a few blocks. */
const flushBytes = 256 * 1024;

/** Cuts chunks of any size into blocks. A block is valid until the next is asked for. */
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
