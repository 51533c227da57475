import { constants } from 'node:fs';
import { join } from 'node:path';
import { getSystemErrorMap, getSystemErrorName } from 'node:util';
import type { NativeAddon } from '../../runtime/native/addon.ts';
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
 * A disk that writes the log through the addon. A single request both writes the bytes and makes
 * them durable, using direct I/O and bypassing libuv's thread pool. Everything else goes through
 * node:fs. It must only be used on the thread that created it.
 *
 * Segments are created on an addon thread, bypassing the page cache, because cached pages would
 * slow down later direct writes to the segment.
 */
export class NativeDisk implements Disk {
  readonly crc: NonNullable<Disk['crc']>;
  readonly #node = new NodeDisk();
  readonly #addon: NativeAddon;
  readonly #writer: Writer;
  /**
   * The completion callbacks of the writes in flight, indexed by the ticket number that the addon
   * returned for each write.
   */
  readonly #waiting: (Settle | undefined)[];
  /** Cached results of `needsFlush`, keyed by directory. */
  readonly #needsFlush = new Map<string, boolean>();
  /**
   * A second addon writer, used only to create log files (segments), with its completion callbacks.
   * It is started when the first segment is needed.
   */
  #maker: { readonly writer: Writer; readonly waiting: (Settle | undefined)[] } | undefined;

  /**
   * @param ioUring whether to write through io_uring rather than on a dedicated thread
   * @throws Error if `ioUring` is true but io_uring is not allowed on this machine
   */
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
    // This file system does not support direct I/O, so the caller falls back to creating the
    // segment itself.
    if (result === invalidArgument) return undefined;
    if (result < 0) throw failureOf(path, result, 'create');
    // Cache the result, since it is the same for every file in a directory and `needsFlush` uses
    // the thread pool.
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

  /**
   * Recovers from io_uring fsyncs that are stuck because the kernel could not create a worker
   * thread to run them. The fsyncs are cancelled, and their writes are resubmitted with RWF_DSYNC,
   * which needs no separate fsync.
   */
  readonly nudge = (): void => this.#writer.takeBackSyncs();

  /**
   * Waits for the writes in flight and frees the addon's resources. The promises of those writes
   * never settle.
   */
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

/** Creates an addon writer, along with the callback table for its completions. */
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

/** Starts a write. `settle` is called with the number of bytes written, or a negative errno. */
type StartWrite = (request: WriteRequest, settle: Settle) => void;

/**
 * An open file, with flags for whether it uses direct I/O and whether its writes need a separate
 * fsync.
 */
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
        // After a short write that ends on a block boundary, write the remainder. The kernel
        // usually returns a short write just before the device fills up.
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

  /**
   * Falls back to buffered I/O. Some file systems allow a file to be opened for direct I/O, but
   * then reject every direct write.
   */
  async #reopenBuffered(): Promise<void> {
    const opened = await openBuffered(this.#path);
    await closeDescriptor(this.#path, this.#opened.descriptor);
    this.#opened = opened;
  }
}

/** -EINVAL, which here means that the file system does not support direct I/O. */
const invalidArgument = -22;

/**
 * Opens a file for direct I/O, or for buffered I/O if the file system does not support that. Writes
 * are durable either way.
 */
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

/**
 * Creates the error for a `result` that is either a negative errno or a short write that ends
 * partway through a block.
 */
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
