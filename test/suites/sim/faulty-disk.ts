import { basename, dirname } from 'node:path';
import type { Clock } from '../../../src/base/clock.ts';
import type { Random } from '../../../src/base/random.ts';
import type { Disk, LogFile, ReadableFile, WritableFile } from '../../../src/storage/disk/disk.ts';
import { DiskFullError } from '../../../src/storage/errors.ts';
import { FaultyFile, type WriteUnderWay } from './faulty-file.ts';

/** The simulated disk's directories and latency. */
export interface DiskOptions {
  readonly directories: readonly string[];
  readonly minLatencyMs: number;
  readonly maxLatencyMs: number;
}

/** An unsynced directory change. A crash keeps or loses it atomically. */
type NameChange =
  | { readonly kind: 'put'; readonly path: string; readonly file: FaultyFile }
  | { readonly kind: 'remove'; readonly path: string }
  | {
      readonly kind: 'rename';
      readonly from: string;
      readonly path: string;
      readonly file: FaultyFile;
    };

interface DurableWrite extends WriteUnderWay {
  readonly file: FaultyFile;
}

/**
 * An in-memory disk that guarantees only what a real disk does. These survive a crash:
 * - completed durable writes;
 * - writes made before a `sync` of the file;
 * - directory entries changed before a sync of their directory.
 *
 * How much else survives is random. Operations take time on `clock`, and one that is interrupted by
 * a crash may or may not take effect. A sync covers only the changes made before it was called.
 */
export class FaultyDisk implements Disk {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #options: DiskOptions;
  readonly #directories: ReadonlySet<string>;
  #live = new Map<string, FaultyFile>();
  readonly #durable = new Map<string, FaultyFile>();
  /** The unsynced directory changes, oldest first. */
  #changes: NameChange[] = [];
  readonly #underWay = new Set<DurableWrite>();
  /** Incremented on each crash. An operation that started before the last crash never completes. */
  #life = 0;
  /** The buffers that the running process has allocated. */
  #memory: Buffer[] = [];
  /** Called just before a directory entry changes. */
  onChange: (change: NameChange) => void = () => {};
  /**
   * The injected fault, if any. `full` makes writes fail, and `broken` makes both writes and syncs
   * fail.
   */
  fault: 'full' | 'broken' | undefined;
  /** Latency added to every durable write and file sync. */
  extraLatencyMs = 0;

  constructor(clock: Clock, random: Random, options: DiskOptions) {
    this.#clock = clock;
    this.#random = random;
    this.#options = options;
    this.#directories = new Set(options.directories);
  }

  /** Simulates a power cut, in which unsynced data and directory entries may be lost. */
  crash(): void {
    this.#endLife();
    const files = new Set([...this.#live.values(), ...this.#durable.values()]);
    this.#loseChanges();
    for (const file of files) {
      const write = [...this.#underWay].find((underWay) => underWay.file === file);
      file.crash(this.#random, write);
    }
    this.#underWay.clear();
    this.#live = new Map(this.#durable);
    this.fault = undefined;
  }

  /**
   * Simulates killing the process. Its writes remain visible, but may still be lost in a later
   * power cut.
   */
  kill(): void {
    this.#endLife();
    for (const { file, bytes, offset } of this.#underWay) {
      if (this.#random.int(0, 1) === 1) file.writeDurably(bytes, offset);
    }
    this.#underWay.clear();
  }

  /** Loses all files. The process must be down. */
  wipe(): void {
    this.#changes = [];
    this.#live.clear();
    this.#durable.clear();
  }

  /** Returns whether a file exists, or a power cut could bring it back. */
  maySurvive(path: string): boolean {
    return this.#live.has(path) || this.#durable.has(path);
  }

  /** The paths of all files. */
  get paths(): readonly string[] {
    return [...this.#live.keys()];
  }

  /** Returns the file at `path`, or throws ENOENT. */
  file(path: string): FaultyFile {
    const file = this.#live.get(path);
    if (file === undefined) throw failure('ENOENT', path);
    return file;
  }

  async list(directory: string): Promise<readonly string[]> {
    await this.#takeTime();
    if (!this.#directories.has(directory)) throw failure('ENOENT', directory);
    const names: string[] = [];
    for (const path of this.#live.keys()) {
      if (dirname(path) === directory) names.push(basename(path));
    }
    return names;
  }

  async openForReading(path: string): Promise<ReadableFile> {
    await this.#takeTime();
    const file = this.file(path);
    return {
      sizeBytes: file.sizeBytes,
      read: async (target, offset) => {
        await this.#takeTime();
        return file.read(target, offset);
      },
      readNow: (target, offset) => file.read(target, offset),
      close: async () => {},
    };
  }

  async create(path: string): Promise<WritableFile> {
    this.#checkFault(path);
    if (!this.#directories.has(dirname(path))) throw failure('ENOENT', path);
    if (this.#live.has(path)) throw failure('EEXIST', path);
    const file = new FaultyFile();
    this.#change({ kind: 'put', path, file });
    await this.#takeTime();
    return this.#writable(path, file);
  }

  async openForWriting(path: string): Promise<WritableFile> {
    await this.#takeTime();
    return this.#writable(path, this.file(path));
  }

  async openLog(path: string): Promise<LogFile> {
    await this.#takeTime();
    const file = this.file(path);
    return {
      writeDurably: async (source, offset) => {
        const write = { file, offset, bytes: source.slice() };
        this.#underWay.add(write);
        await this.#takeTime(this.extraLatencyMs);
        this.#underWay.delete(write);
        this.#checkFault(path);
        file.writeDurably(write.bytes, offset);
      },
      close: async () => {},
    };
  }

  allocate(sizeBytes: number): Buffer {
    const memory = takeMemory(sizeBytes);
    this.#memory.push(memory);
    return memory;
  }

  async rename(from: string, to: string): Promise<void> {
    this.#checkFault(to);
    this.#change({ kind: 'rename', from, path: to, file: this.file(from) });
    await this.#takeTime();
  }

  async remove(path: string): Promise<void> {
    this.file(path);
    this.#change({ kind: 'remove', path });
    await this.#takeTime();
  }

  async syncDirectory(directory: string): Promise<void> {
    const covered = new Set(this.#changes.filter(({ path }) => dirname(path) === directory));
    await this.#takeTime();
    this.#checkBroken(directory);
    const left: NameChange[] = [];
    for (const change of this.#changes) {
      if (covered.has(change)) apply(this.#durable, change);
      else left.push(change);
    }
    this.#changes = left;
  }

  #endLife(): void {
    this.#life++;
    freeMemory.push(...this.#memory);
    this.#memory = [];
  }

  #writable(path: string, file: FaultyFile): WritableFile {
    return {
      write: async (source, offset) => {
        this.#checkFault(path);
        file.write(source, offset);
        await this.#takeTime();
      },
      sync: async () => {
        const covered = file.changes;
        await this.#takeTime(this.extraLatencyMs);
        this.#checkBroken(path);
        file.sync(covered);
      },
      truncate: async (sizeBytes) => {
        this.#checkFault(path);
        file.truncate(sizeBytes);
        await this.#takeTime();
      },
      close: async () => {},
    };
  }

  #change(change: NameChange): void {
    this.onChange(change);
    this.#changes.push(change);
    apply(this.#live, change);
  }

  /**
   * Drops unsynced directory changes: either the most recent ones, like a journaling file system,
   * or an arbitrary subset, like other file systems.
   */
  #loseChanges(): void {
    const inOrder = this.#random.int(0, 1) === 1;
    const kept = this.#random.int(0, this.#changes.length);
    for (const [at, change] of this.#changes.entries()) {
      if (inOrder ? at < kept : this.#random.int(0, 1) === 1) apply(this.#durable, change);
    }
    this.#changes = [];
  }

  /** Throws if the disk is full or broken. Called by operations that may allocate space. */
  #checkFault(path: string): void {
    if (this.fault === 'full') throw new DiskFullError(path, failure('ENOSPC', path));
    this.#checkBroken(path);
  }

  #checkBroken(path: string): void {
    if (this.fault === 'broken') throw failure('EIO', path);
  }

  /** Resolves after a simulated delay, or never if the disk crashes first. */
  #takeTime(extraMs = 0): Promise<void> {
    const { minLatencyMs, maxLatencyMs } = this.#options;
    const microseconds = this.#random.int(minLatencyMs * 1000, maxLatencyMs * 1000);
    const life = this.#life;
    return new Promise((resolve) => {
      this.#clock.after(microseconds / 1000 + extraMs, () => {
        if (life === this.#life) resolve();
      });
    });
  }
}

/**
 * Buffers that belonged to simulated processes that have exited. They are pooled for reuse, because
 * one simulation starts thousands of processes.
 */
const freeMemory: Buffer[] = [];

function takeMemory(sizeBytes: number): Buffer {
  const at = freeMemory.findIndex((memory) => memory.length === sizeBytes);
  const [memory] = at < 0 ? [] : freeMemory.splice(at, 1);
  return memory?.fill(0) ?? Buffer.alloc(sizeBytes);
}

function apply(names: Map<string, FaultyFile>, change: NameChange): void {
  if (change.kind !== 'put') names.delete(change.kind === 'rename' ? change.from : change.path);
  if (change.kind !== 'remove') names.set(change.path, change.file);
}

function failure(code: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${path}`), { code });
}
