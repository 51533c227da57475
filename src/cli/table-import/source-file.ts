import { closeSync, createReadStream, fstatSync, openSync, readSync } from 'node:fs';
import { pipeline, Readable } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { Failure, UsageError } from '../../base/errors.ts';
import { openTemporaryFile, writeTemporary } from '../../sqlite-file/temporary-file.ts';

/**
 * Rows are parsed in chunks of this size. With small chunks, fewer objects survive V8's
 * young-generation GC.
 */
const chunkBytes = 64 * 1024;

/** An input file that can be read more than once. Gzipped files are decompressed transparently. */
export class SourceFile {
  /** The name to use in messages. */
  readonly name: string;
  readonly sizeBytes: number;
  readonly isGzipped: boolean;
  /**
   * Called with the number of bytes that have been read so far in the current pass over the file.
   */
  onRead: ((bytes: number) => void) | undefined;
  readonly #descriptor: number;

  /**
   * Opens a file, or `input` for "-". A pipe is first copied to a temporary file, so that the
   * database isn't locked while a slow producer writes.
   * @param onCopied called with the number of bytes read from the pipe so far
   */
  static async open(
    path: string,
    input: AsyncIterable<string | Buffer>,
    onCopied: (bytes: number) => void,
  ): Promise<SourceFile> {
    if (path === '-') return new SourceFile('stdin', await copyOf(input, onCopied));
    try {
      const fd = openSync(path, 'r');
      if (fstatSync(fd).isFile()) return new SourceFile(path, fd);
      return new SourceFile(path, await copyOf(createReadStream('', { fd }), onCopied));
    } catch (error) {
      if (!(error instanceof Error && 'syscall' in error)) throw error;
      throw new UsageError(`${path} cannot be read: ${error.message.split(',')[0]}`);
    }
  }

  private constructor(name: string, descriptor: number) {
    this.name = name;
    this.#descriptor = descriptor;
    this.sizeBytes = fstatSync(descriptor).size;
    const start = Buffer.alloc(2);
    readSync(descriptor, start, 0, start.length, 0);
    this.isGzipped = start.readUInt16BE() === 0x1f8b;
  }

  async *bytes(): AsyncGenerator<Buffer> {
    if (!this.isGzipped) return yield* this.#stored();
    const unpacked = createGunzip({ chunkSize: chunkBytes });
    try {
      // Read errors also propagate to the loop over `unpacked`, so the callback can ignore them.
      yield* pipeline(Readable.from(this.#stored(), { highWaterMark: 1 }), unpacked, () => {});
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      if (code?.startsWith('Z_') !== true) throw error;
      throw new Failure(`${this.name} is a damaged gzip file (${message}); nothing was loaded`);
    }
  }

  close(): void {
    closeSync(this.#descriptor);
  }

  *#stored(): Generator<Buffer> {
    for (let at = 0; at < this.sizeBytes; ) {
      const chunk = Buffer.allocUnsafe(Math.min(chunkBytes, this.sizeBytes - at));
      const count = readSync(this.#descriptor, chunk, 0, chunk.length, at);
      if (count === 0) break;
      at += count;
      this.onRead?.(at);
      yield chunk.subarray(0, count);
    }
    if (fstatSync(this.#descriptor).size === this.sizeBytes) return;
    throw new Failure(`${this.name} changed while it was being read; nothing was loaded`);
  }
}

async function copyOf(
  input: AsyncIterable<string | Buffer>,
  onCopied: (bytes: number) => void,
): Promise<number> {
  const descriptor = openTemporaryFile();
  let sizeBytes = 0;
  try {
    for await (const chunk of input) {
      const bytes = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
      writeTemporary(descriptor, bytes, sizeBytes);
      sizeBytes += bytes.length;
      onCopied(sizeBytes);
    }
    return descriptor;
  } catch (error) {
    closeSync(descriptor);
    throw error;
  }
}
