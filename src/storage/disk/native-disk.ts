import { constants } from 'node:fs';
import { join } from 'node:path';
import { getSystemErrorMap, getSystemErrorName } from 'node:util';
import type { NativeAddon } from '../../native/addon.ts';
import { DiskFullError } from '../errors.ts';
import { needsFlush } from './device-cache.ts';
import type { Disk, LogFile, ReadableFile, WritableFile } from './disk.ts';
import { blockBytes } from './disk.ts';
import { fastestCrc } from './fastest-crc.ts';
import { removeInSteps } from './free-in-steps.ts';
import { closeDescriptor, NodeDisk, openDescriptor } from './node-disk.ts';

type Settle = (result: number) => void;
type Writer = InstanceType<NativeAddon['DurableWriter']>;

/**
 * A disk that writes the log through the addon. One request writes the bytes and makes them durable, with direct I/O and
 * without libuv's thread pool. Everything else goes through node:fs. Use it only on the thread that created it.
 *
 * A thread of the addon creates the segments. It bypasses the page cache: later direct writes to the segment would be slower
 * if its pages were in the cache.
 */
export class NativeDisk implements Disk {
  readonly crc: NonNullable<Disk['crc']>;
  readonly #node = new NodeDisk();
  readonly #addon: NativeAddon;
  readonly #writer: Writer;
  /** The callbacks of the writes in flight, at the position of their tickets. */
  readonly #waiting: (Settle | undefined)[];
  /** Earlier answers of `needsFlush`, by directory. */
  readonly #needsFlush = new Map<string, boolean>();
  /** Creates segments. Started with the first segment. */
  #maker: { readonly writer: Writer; readonly waiting: (Settle | undefined)[] } | undefined;

  /** @throws Error when `ioUring` is true and this machine does not allow io_uring */
  constructor(addon: NativeAddon, ioUring: boolean) {
    this.#addon = addon;
    this.crc = fastestCrc(addon);
    const { writer, waiting } = openWriter(addon, ioUring);
    this.#writer = writer;
    this.#waiting = waiting;
  }

  async openLog(path: string): Promise<LogFile> {
    return new NativeLogFile(path, await openDirect(path), this.#start);
  }

  async createLog(
    directory: string,
    name: string,
    sizeBytes: number,
  ): Promise<LogFile | undefined> {
    const path = join(directory, name);
    this.#maker ??= openWriter(this.#addon, false);
    const { writer, waiting } = this.#maker;
    const result = await new Promise<number>((resolve) => {
      waiting[writer.createZeroed(directory, `tmp-${name}`, name, sizeBytes)] = resolve;
    });
    // This file system has no direct I/O: the caller creates the segment with other operations.
    if (result === invalidArgument) return undefined;
    if (result < 0) throw failureOf(path, result, 'create');
    // The answer is the same for all files of a directory, and `needsFlush` uses the thread pool.
    const separateSync = this.#needsFlush.get(directory) ?? (await needsFlush(result));
    this.#needsFlush.set(directory, separateSync);
    return new NativeLogFile(path, { descriptor: result, direct: true, separateSync }, this.#start);
  }

  readonly #start: StartWrite = (request, settle) => {
    const { descriptor, source, position, separateSync } = request;
    this.#waiting[this.#writer.write(descriptor, source, position, separateSync)] = settle;
  };

  allocate(sizeBytes: number): Buffer {
    const arena = this.#addon.allocateArena(Math.ceil(sizeBytes / blockBytes) * blockBytes);
    return Buffer.from(arena, 0, sizeBytes);
  }

  /** Repeats, in another way, the syncs that the kernel has not started because it could create no thread for them. */
  readonly nudge = (): void => this.#writer.takeBackSyncs();

  /** Waits for the writes in flight and frees the addon's resources. The promises of these writes never settle. */
  close(): void {
    this.#writer.close();
    this.#maker?.writer.close();
  }

  freeBytes(directory: string): Promise<number> {
    return this.#node.freeBytes(directory);
  }

  list(directory: string): Promise<readonly string[]> {
    return this.#node.list(directory);
  }

  openForReading(path: string): Promise<ReadableFile> {
    return this.#node.openForReading(path);
  }

  create(path: string): Promise<WritableFile> {
    return this.#node.create(path);
  }

  openForWriting(path: string): Promise<WritableFile> {
    return this.#node.openForWriting(path);
  }

  rename(from: string, to: string): Promise<void> {
    return this.#node.rename(from, to);
  }

  remove(path: string): Promise<void> {
    return removeInSteps(this.#node, path, (descriptor) => this.#addon.isOpenOnce(descriptor));
  }

  syncDirectory(directory: string): Promise<void> {
    return this.#node.syncDirectory(directory);
  }
}

/** Creates a writer of the addon, and the list of callbacks for its results. */
function openWriter(
  addon: NativeAddon,
  ioUring: boolean,
): { readonly writer: Writer; readonly waiting: (Settle | undefined)[] } {
  const waiting = new Array<Settle | undefined>(addon.maxInFlight()).fill(undefined);
  const completions = new Int32Array(addon.maxInFlight() * 2);
  const complete = (count: number): void => {
    for (let at = 0; at < count * 2; at += 2) {
      const ticket = completions[at] as number;
      const settle = waiting[ticket];
      waiting[ticket] = undefined;
      settle?.(completions[at + 1] as number);
    }
  };
  return { writer: new addon.DurableWriter(ioUring, complete, completions), waiting };
}

interface WriteRequest {
  readonly descriptor: number;
  readonly source: Uint8Array;
  readonly position: number;
  readonly separateSync: boolean;
}

/** Starts a write. `settle` gets the number of bytes written, or a negative errno. */
type StartWrite = (request: WriteRequest, settle: Settle) => void;

/** An open file: with direct I/O or through the page cache, and whether a write needs a separate sync. */
interface Opened {
  readonly descriptor: number;
  readonly direct: boolean;
  readonly separateSync: boolean;
}

class NativeLogFile implements LogFile {
  readonly #path: string;
  readonly #start: StartWrite;
  #opened: Opened;

  constructor(path: string, opened: Opened, start: StartWrite) {
    this.#path = path;
    this.#opened = opened;
    this.#start = start;
  }

  writeDurably(source: Uint8Array, offset: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (result: number): void => {
        // The kernel may write only a part, usually just before the device is full.
        if (result === source.length) resolve();
        else if (result > 0 && result % blockBytes === 0 && result < source.length) {
          this.writeDurably(source.subarray(result), offset + result).then(resolve, reject);
        } else if (result === invalidArgument && this.#opened.direct) {
          const again = (): Promise<void> => this.writeDurably(source, offset);
          this.#reopenBuffered().then(again).then(resolve, reject);
        } else reject(failureOf(this.#path, result));
      };
      const { descriptor, separateSync } = this.#opened;
      this.#start({ descriptor, source, position: offset, separateSync }, settle);
    });
  }

  close(): Promise<void> {
    return closeDescriptor(this.#path, this.#opened.descriptor);
  }

  /** Some file systems open a file for direct I/O and then refuse every direct write. */
  async #reopenBuffered(): Promise<void> {
    const opened = await openBuffered(this.#path);
    await closeDescriptor(this.#path, this.#opened.descriptor);
    this.#opened = opened;
  }
}

/** -EINVAL: the file system does not support direct I/O. */
const invalidArgument = -22;

/** Opens a file for direct I/O; through the page cache when the file system has no direct I/O. Writes are durable in both. */
async function openDirect(path: string): Promise<Opened> {
  try {
    const descriptor = await openDescriptor(path, constants.O_WRONLY | constants.O_DIRECT);
    return { descriptor, direct: true, separateSync: await needsFlush(descriptor) };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EINVAL') throw error;
    return openBuffered(path);
  }
}

async function openBuffered(path: string): Promise<Opened> {
  const descriptor = await openDescriptor(path, constants.O_WRONLY);
  return { descriptor, direct: false, separateSync: false };
}

/** The error for a `result` that is a negative errno, or a number of bytes that is no whole number of blocks. */
function failureOf(path: string, result: number, operation = 'write'): Error {
  if (result >= 0) return new Error(`${path}: a write ended after ${result} bytes`);
  const code = getSystemErrorName(result);
  const text = getSystemErrorMap().get(result)?.[1] ?? 'unknown error';
  const error = Object.assign(new Error(`${code}: ${text}, ${operation} '${path}'`), {
    code,
    path,
  });
  return code === 'ENOSPC' || code === 'EDQUOT' ? new DiskFullError(path, error) : error;
}
