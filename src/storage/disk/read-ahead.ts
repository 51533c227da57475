import type { ReadableFile } from './disk.ts';

const chunkBytes = 1024 * 1024;
/** The number of chunks to prefetch. */
const chunksAhead = 4;

/**
 * Wraps a file for sequential reading, prefetching the next chunks while the current one is
 * processed.
 */
export function readingAhead(file: ReadableFile): ReadableFile {
  const chunks = new Map<number, Promise<Buffer>>();
  const begin = (chunk: number): Promise<Buffer> => {
    const known = chunks.get(chunk);
    if (known !== undefined) return known;
    const bytes = Buffer.allocUnsafeSlow(Math.min(chunkBytes, file.sizeBytes - chunk * chunkBytes));
    const read = file
      .read(bytes, chunk * chunkBytes)
      .then((count) => bytes.subarray(0, Math.max(0, count)));
    // Avoid an unhandled rejection. The error surfaces in the caller that awaits the chunk.
    read.catch(() => {});
    chunks.set(chunk, read);
    return read;
  };
  return {
    ...file,
    read: async (target, offset) => {
      const end = Math.min(offset + target.length, file.sizeBytes);
      let filled = 0;
      while (offset + filled < end) {
        const at = offset + filled;
        const chunk = Math.floor(at / chunkBytes);
        for (const old of chunks.keys()) if (old < chunk) chunks.delete(old);
        const last = Math.ceil(file.sizeBytes / chunkBytes) - 1;
        for (let next = chunk; next <= Math.min(last, chunk + chunksAhead); next++)
          void begin(next);
        const from = at - chunk * chunkBytes;
        const bytes = (await begin(chunk)).subarray(from, from + end - at);
        if (bytes.length === 0) break;
        target.set(bytes, filled);
        filled += bytes.length;
      }
      return filled;
    },
    close: async () => {
      await Promise.allSettled(chunks.values());
      await file.close();
    },
  };
}
