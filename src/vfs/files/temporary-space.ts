import type { ScratchFile } from '../backing/scratch-file.ts';

/**
 * The unit in which temporary space is accounted. It is the size of one chunk of a temporary file,
 * and also of one page of WebAssembly memory.
 */
export const chunkBytes = 65_536;

/** A count of chunks, in shared memory. */
type Count = Int32Array;

/**
 * Counters of the temporary space in use, in chunks. `all` is the total for the SQLite instances
 * (engines) on all threads, and `own` is one engine's share of it.
 */
export interface SharedUse {
  readonly all: Count;
  /**
   * The temporary space used by this SQLite instance alone. It is tracked so that it can be
   * subtracted from `all` if the instance's thread exits in the middle of a statement.
   */
  readonly own: Count;
}

/**
 * Creates the counters of temporary space for one SQLite instance. If `others` is given, the new
 * instance shares its total, and therefore its limit, with the instance that `others` belongs to.
 */
export function newUse(others?: SharedUse): SharedUse {
  return { all: others?.all ?? newCount(), own: newCount() };
}

/**
 * Subtracts the temporary space that one SQLite instance was using from the shared total. Call this
 * after the instance's thread has exited.
 */
export function endUse({ all, own }: SharedUse): void {
  Atomics.sub(all, 0, Atomics.exchange(own, 0, 0));
}

/** The name of the error that explains why there is no room for temporary data. */
export type TemporaryRefusal = 'temporaryMemoryFull' | 'temporaryDiskFull' | 'memoryLimit';

/** Controls how temporary files spill to disk when they do not fit in memory. */
export interface FilesOnDisk {
  /** The maximum number of chunks in memory. */
  readonly memoryChunks: number;
  readonly open: () => ScratchFile;
  /**
   * Returns true while a statement that writes to a database is running. The temporary data of such
   * a statement grows with the size of the database, and is therefore limited only by disk space.
   */
  readonly isWriting: () => boolean;
}

/**
 * Limits the space that statements use for temporary tables, sorting, journals and large values.
 * The limit is shared by the engines on all threads.
 */
export class TemporarySpace {
  readonly limitBytes: number;
  /** How temporary files spill to disk. If undefined, they always stay in memory. */
  filesOnDisk: FilesOnDisk | undefined;
  readonly #use: SharedUse;
  /** The number of chunks that this engine's files have in memory. */
  #inMemory = 0;
  #refusal: TemporaryRefusal | undefined;

  constructor(limitBytes: number, use: SharedUse = newUse()) {
    this.limitBytes = limitBytes;
    this.#use = use;
  }

  /** The temporary space in use by the SQLite instances on all threads. */
  get usedBytes(): number {
    return Atomics.load(this.#use.all, 0) * chunkBytes;
  }

  /**
   * The function that creates a scratch file on disk, or undefined if temporary files must stay in
   * memory.
   */
  get openScratchFile(): (() => ScratchFile) | undefined {
    return this.filesOnDisk?.open;
  }

  /** Reserves memory. Returns false if that would exceed the limit. */
  take(sizeBytes: number): boolean {
    const chunks = Math.ceil(sizeBytes / chunkBytes);
    const before = Atomics.add(this.#use.all, 0, chunks);
    if ((before + chunks) * chunkBytes <= this.limitBytes) {
      Atomics.add(this.#use.own, 0, chunks);
      this.#refusal = undefined;
      return true;
    }
    Atomics.sub(this.#use.all, 0, chunks);
    this.#refusal = 'temporaryMemoryFull';
    return false;
  }

  /** Releases memory reserved by `take`. */
  release(sizeBytes: number): void {
    const chunks = Math.ceil(sizeBytes / chunkBytes);
    Atomics.sub(this.#use.own, 0, chunks);
    Atomics.sub(this.#use.all, 0, chunks);
  }

  /**
   * Reserves space for a temporary file's next chunk, and returns where the chunk must be stored:
   * - `memory`: in memory.
   * - `counted`: on disk, and charged to the limit for temporary data.
   * - `uncounted`: on disk, and exempt from the limit because the statement is writing to a
   *   database.
   *
   * Returns undefined if there is no room.
   */
  takeForFile(): 'memory' | 'counted' | 'uncounted' | undefined {
    const { filesOnDisk } = this;
    if (filesOnDisk === undefined || this.#inMemory < filesOnDisk.memoryChunks) {
      if (this.take(chunkBytes)) {
        this.#inMemory++;
        return 'memory';
      }
      if (filesOnDisk === undefined) return undefined;
    }
    if (filesOnDisk.isWriting()) return 'uncounted';
    return this.take(chunkBytes) ? 'counted' : undefined;
  }

  /** Releases one of a file's in-memory chunks. */
  giveMemory(): void {
    this.#inMemory--;
    this.release(chunkBytes);
  }

  /** Records why temporary data could not be stored, so that `takeRefusal` can report it later. */
  refuse(reason: TemporaryRefusal): void {
    this.#refusal = reason;
  }

  /** Returns and clears the reason why the last request was refused. */
  takeRefusal(): TemporaryRefusal | undefined {
    const refusal = this.#refusal;
    this.#refusal = undefined;
    return refusal;
  }
}

function newCount(): Count {
  return new Int32Array(new SharedArrayBuffer(4));
}
