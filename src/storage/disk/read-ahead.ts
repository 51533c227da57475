import type { ReadableFile } from './disk.ts';

const partBytes = 1024 * 1024;
/** Parts that are read before somebody asks for them. */
const partsAhead = 4;

/** A file that is read from its beginning to its end: the disk reads the next parts while the last one is used. */
export function readingAhead(file: ReadableFile): ReadableFile {
  const parts = new Map<number, Promise<Buffer>>();
  const begin = (part: number): Promise<Buffer> => {
    const known = parts.get(part);
    if (known !== undefined) return known;
    const bytes = Buffer.allocUnsafeSlow(Math.min(partBytes, file.sizeBytes - part * partBytes));
    const read = file
      .read(bytes, part * partBytes)
      .then((count) => bytes.subarray(0, Math.max(0, count)));
    // The caller that waits for the part gets the error.
    read.catch(() => {});
    parts.set(part, read);
    return read;
  };
  return {
    ...file,
    read: async (target, offset) => {
      const end = Math.min(offset + target.length, file.sizeBytes);
      let filled = 0;
      while (offset + filled < end) {
        const at = offset + filled;
        const part = Math.floor(at / partBytes);
        for (const old of parts.keys()) if (old < part) parts.delete(old);
        const last = Math.ceil(file.sizeBytes / partBytes) - 1;
        for (let next = part; next <= Math.min(last, part + partsAhead); next++) void begin(next);
        const from = at - part * partBytes;
        const bytes = (await begin(part)).subarray(from, from + end - at);
        if (bytes.length === 0) break;
        target.set(bytes, filled);
        filled += bytes.length;
      }
      return filled;
    },
    close: async () => {
      await Promise.allSettled(parts.values());
      await file.close();
    },
  };
}
