import { blockBytes, type Disk, type ReadableFile } from './disk.ts';

/** File systems with checksums of their own report a mismatch as EBADMSG or EUCLEAN. */
const readErrorCodes: readonly unknown[] = ['EIO', 'EBADMSG', 'EUCLEAN', 'EISDIR'];

/** Not zero, because zeros are what the unused part of a segment holds. */
const garbage = 0xff;

/** Returns true if the error means that a file's contents are unreadable. */
export function isReadError(error: unknown): boolean {
  return readErrorCodes.includes((error as NodeJS.ErrnoException | undefined)?.code);
}

/**
 * Returns a view of a disk on which unreadable blocks hold garbage. They then fail their checksums
 * like any other damage, and the rest of the file stays readable.
 * @param onError called for each such block
 */
export function garblingUnreadable(
  disk: Disk,
  onError: (path: string, offset: number) => void = () => {},
): Disk {
  async function openForReading(path: string): Promise<ReadableFile> {
    const file = await disk.openForReading(path).catch(unopenable);
    async function read(target: Uint8Array, offset: number): Promise<number> {
      try {
        return await file.read(target, offset);
      } catch (error) {
        if (!isReadError(error)) throw error;
      }
      const length = Math.max(0, Math.min(target.length, file.sizeBytes - offset));
      for (let at = 0; at < length; ) {
        const end = Math.min(length, at + blockBytes - ((offset + at) % blockBytes));
        const block = target.subarray(at, end);
        await file.read(block, offset + at).catch(() => {
          block.fill(garbage);
          onError(path, offset + at);
        });
        at = end;
      }
      return length;
    }
    return { sizeBytes: file.sizeBytes, read, readNow: file.readNow, close: () => file.close() };
  }
  return new Proxy(disk, {
    get(target, key: keyof Disk) {
      return key === 'openForReading' ? openForReading : target[key]?.bind(target);
    },
  });
}

/** Stands in for a file that cannot even be opened. */
function unopenable(error: unknown): ReadableFile {
  if (!isReadError(error)) throw error;
  const readNow = (): never => {
    throw error;
  };
  return { sizeBytes: blockBytes, read: async () => readNow(), readNow, close: async () => {} };
}
