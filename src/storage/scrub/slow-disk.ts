import { constants } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { SerialQueue } from '../../base/serial-queue.ts';
import { blockBytes, type ReadableFile } from '../disk/disk.ts';
import { NodeDisk } from '../disk/node-disk.ts';

/** The size of each read. */
const pieceBytes = 1024 * 1024;

/**
 * Pauses after each read to leave disk bandwidth for other work. `tookMs` is the duration of the
 * read.
 */
export type Pause = (readBytes: number, tookMs: number) => Promise<void>;

/**
 * A throttled disk for scanning whole directories alongside a running server. It bypasses the page
 * cache, because cached data would mask corruption on the device. This also avoids evicting data
 * that the server needs.
 *
 * Unreadable blocks are returned as zeros, so that their checksums fail.
 */
export class SlowDisk extends NodeDisk {
  readonly #pause: Pause;

  constructor(pause: Pause) {
    super();
    this.#pause = pause;
  }

  /**
   * Opens a file for throttled reading. The last chunk read is cached, so the caller must reopen
   * the file to be sure of seeing later changes to it.
   */
  override async openForReading(path: string): Promise<ReadableFile> {
    const piece = alignedBytes(pieceBytes);
    const file = await openPastCache(path, piece);
    const { size: sizeBytes } = await file.stat();
    let pieceAt = -1;
    let pieceLength = 0;
    const load = async (at: number): Promise<void> => {
      const beganAt = performance.now();
      pieceLength = await readPiece(file, piece, at);
      pieceAt = at;
      await this.#pause(pieceLength, performance.now() - beganAt);
    };
    const readChunk = async (target: Uint8Array, offset: number): Promise<number> => {
      let filled = 0;
      while (filled < target.length) {
        const from = offset + filled;
        const within = from % pieceBytes;
        if (from - within !== pieceAt) await load(from - within);
        const end = Math.min(pieceLength, within + target.length - filled);
        if (end <= within) break;
        target.set(piece.subarray(within, end), filled);
        filled += end - within;
      }
      return filled;
    };
    // Serialize the reads, because they share one buffer.
    const reads = new SerialQueue();
    const read = (target: Uint8Array, offset: number): Promise<number> =>
      reads.run(() => readChunk(target, offset));
    const readNow = (): never => {
      throw new Error('a slow disk never reads at once');
    };
    return { sizeBytes, read, readNow, close: () => file.close() };
  }
}

/**
 * Allocates the aligned memory that direct I/O requires. WebAssembly memory is used because it is
 * page-aligned.
 */
function alignedBytes(length: number): Uint8Array {
  return new Uint8Array(
    new WebAssembly.Memory({ initial: length / 65_536, maximum: length / 65_536 }).buffer,
  );
}

/**
 * Opens a file for direct I/O if possible. Not every file system supports it, and some only report
 * that on the first read.
 */
async function openPastCache(path: string, probe: Uint8Array): Promise<FileHandle> {
  let file: FileHandle | undefined;
  try {
    file = await open(path, constants.O_RDONLY | constants.O_DIRECT);
    await file.read(probe, 0, blockBytes, 0);
    return file;
  } catch (error) {
    if (file !== undefined && codeOf(error) === 'EIO') return file;
    await file?.close();
    if (codeOf(error) !== 'EINVAL') throw error;
    return open(path, constants.O_RDONLY);
  }
}

/** Returns the number of bytes read, which is only short at the end of the file. */
async function readPiece(file: FileHandle, piece: Uint8Array, offset: number): Promise<number> {
  let read = 0;
  let atOnce = piece.length;
  while (read < piece.length) {
    try {
      const length = Math.min(atOnce, piece.length - read);
      const { bytesRead } = await file.read(piece, read, length, offset + read);
      read += bytesRead;
      if (bytesRead % blockBytes !== 0 || bytesRead === 0) return read;
    } catch (error) {
      if (codeOf(error) !== 'EIO') throw error;
      if (atOnce === blockBytes) {
        piece.fill(0, read, read + blockBytes);
        read += blockBytes;
      }
      atOnce = blockBytes;
    }
  }
  return read;
}

function codeOf(error: unknown): string | undefined {
  return (error as NodeJS.ErrnoException).code;
}
