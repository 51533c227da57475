import type { ScratchFile } from '../backing/scratch-file.ts';

/** The unit in which memory is counted: a part of a temporary file, and a page of WebAssembly memory. */
export const chunkBytes = 65_536;

/** Counts in chunks, in shared memory. */
type Count = Int32Array;

/** What the engines on all threads use together, and what one engine has of it. */
export interface SharedUse {
  readonly all: Count;
  /** A thread may end in the middle of a statement. Then this is subtracted from `all`. */
  readonly own: Count;
}

/** For the first engine, or for another one that shares the limit with `others`. */
export function newUse(others?: SharedUse): SharedUse {
  return { all: others?.all ?? newCount(), own: newCount() };
}

/** The thread of an engine has ended: it holds nothing any more. */
export function endUse({ all, own }: SharedUse): void {
  Atomics.sub(all, 0, Atomics.exchange(own, 0, 0));
}

/** Why there is no capacity for temporary data. These are names of errors. */
export type TemporaryRefusal = 'temporaryMemoryFull' | 'temporaryDiskFull' | 'memoryLimit';

/** How a space keeps the files for which there is no memory. */
export interface FilesOnDisk {
  /** The number of chunks that may be in memory. */
  readonly memoryChunks: number;
  readonly open: () => ScratchFile;
  /**
   * Whether a statement runs that writes to a database. What such a statement needs is limited only by the disk: it depends on the size of the
   * database.
   */
  readonly isWriting: () => boolean;
}

/**
 * Limits what statements take for temporary tables, sorting, journals and long values. The engines on all threads share the limit.
 */
export class TemporarySpace {
  readonly limitBytes: number;
  /** Undefined: all files are in memory. */
  filesOnDisk: FilesOnDisk | undefined;
  readonly #use: SharedUse;
  /** Chunks of this engine's files. */
  #inMemory = 0;
  #refusal: TemporaryRefusal | undefined;

  constructor(limitBytes: number, use: SharedUse = newUse()) {
    this.limitBytes = limitBytes;
    this.#use = use;
  }

  /** What all engines use. */
  get usedBytes(): number {
    return Atomics.load(this.#use.all, 0) * chunkBytes;
  }

  /** See `FilesOnDisk`. */
  get openScratchFile(): (() => ScratchFile) | undefined {
    return this.filesOnDisk?.open;
  }

  /** Reserves memory. Returns false when the limit does not allow it. */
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

  /** Gives back what `take` has reserved. */
  give(sizeBytes: number): void {
    const chunks = Math.ceil(sizeBytes / chunkBytes);
    Atomics.sub(this.#use.own, 0, chunks);
    Atomics.sub(this.#use.all, 0, chunks);
  }

  /** Says where the next chunk of a file has to be, and reserves its place. Undefined: there is no capacity. */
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

  /** A file does not need a chunk in memory any more. */
  giveMemory(): void {
    this.#inMemory--;
    this.give(chunkBytes);
  }

  /** Something has failed for this reason. */
  refuse(reason: TemporaryRefusal): void {
    this.#refusal = reason;
  }

  /** Why the last request was refused. The next call returns undefined. */
  takeRefusal(): TemporaryRefusal | undefined {
    const refusal = this.#refusal;
    this.#refusal = undefined;
    return refusal;
  }
}

function newCount(): Count {
  return new Int32Array(new SharedArrayBuffer(4));
}
