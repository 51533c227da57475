import { pageBytes } from '../../protocol/commands.ts';
import type { PagesInLog } from '../checkpoint/part-in-log.ts';
import { LogReader, type LogReading, type LogRuns } from './log-runs.ts';
import type { TransactionFile } from './transaction-source.ts';

/** The main thread's access to the log files. */
export interface LogAccess extends LogReading {
  /**
   * Opens a log file and returns its descriptor. This is synchronous so that the file is open
   * before log compaction has a chance to delete it.
   */
  readonly open: (path: string) => number;
  readonly close: (descriptor: number) => void;
  /** Like `read`, but asynchronous. */
  readonly readLater: (descriptor: number, target: Uint8Array, offset: number) => Promise<number>;
  /**
   * Reports a corrupt page. The server must shut down, and verify the whole log when it restarts.
   */
  readonly failed: (cause: unknown) => void;
}

/**
 * Provides file-like access to the pages of one large transaction that are stored in the Raft log.
 */
export class LogFile implements TransactionFile {
  readonly kind = 'log';
  readonly #runs: LogRuns;
  readonly #access: LogAccess;
  readonly #reader: LogReader;
  readonly #opened = new Map<string, number>();

  constructor(runs: LogRuns, access: LogAccess) {
    this.#runs = runs;
    this.#access = access;
    this.#reader = new LogReader(access, runs.memory);
  }

  /**
   * Registers `count` pages that are stored at the given position in the Raft log. Returns the
   * block number by which the first of them can be read; the others follow consecutively.
   */
  add({ batchAt, batchBytes, restAt, segment }: PagesInLog, count: number): number {
    const descriptor = this.#opened.get(segment.path) ?? this.#access.open(segment.path);
    this.#opened.set(segment.path, descriptor);
    return this.#runs.add({ descriptor, batchAt, batchBytes, pagesAt: restAt, count });
  }

  failed(cause: unknown): void {
    this.#access.failed(cause);
  }

  read(target: Uint8Array, offset: number): void {
    for (let at = 0; at < target.length; at += pageBytes) {
      const page = this.#reader.page((offset + at) / pageBytes);
      if (page === undefined) throw new Error('the log is damaged');
      target.set(page, at);
    }
  }

  async readLater(target: Uint8Array, offset: number): Promise<void> {
    for (let at = 0; at < target.length; at += pageBytes) {
      const block = (offset + at) / pageBytes;
      await this.#reader.prepare(block, this.#access.readLater);
      this.read(target.subarray(at, at + pageBytes), offset + at);
    }
  }

  close(): void {
    for (const descriptor of this.#opened.values()) this.#access.close(descriptor);
    this.#opened.clear();
  }
}
