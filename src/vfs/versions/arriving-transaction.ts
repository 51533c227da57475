import { assert } from '../../base/assert.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { LogFile } from '../backing/log-file.ts';
import { TransactionSource } from '../backing/transaction-source.ts';
import type { PagesInLog } from '../checkpoint/part-in-log.ts';
import type { CapturedPage } from '../files/paged-database.ts';
import type { BufferPool } from '../pool/buffer-pool.ts';
import { DraftSpiller } from '../pool/draft-spiller.ts';
import type { VersionDraft } from './version-draft.ts';

/**
 * The pages of one log entry of a large transaction, which stay in the log instead of being loaded
 * into memory.
 */
export interface LeftPages {
  readonly numbers: readonly number[];
  readonly pages: PagesInLog;
}

interface OpenLog {
  readonly file: LogFile;
  /**
   * The registration through which the buffer pool reads pages from `file` on demand. Undefined if
   * too many such files are open already, in which case the pages are loaded into memory instead.
   */
  readonly source: TransactionSource<LogFile> | undefined;
}

/**
 * A large transaction that spans several log entries and is still being received. It is invisible
 * until its last entry has been applied.
 */
export class ArrivingTransaction {
  readonly draft: VersionDraft;
  readonly #memory: BufferPool;
  #spiller: DraftSpiller | undefined;
  #log: OpenLog | undefined;

  constructor(draft: VersionDraft, memory: BufferPool) {
    this.draft = draft;
    this.#memory = memory;
  }

  /**
   * Copies these pages into the database version that is being assembled, spilling them to disk if
   * necessary.
   */
  copy(pages: readonly CapturedPage[]): void {
    // Tell the spiller to skip the pages added so far if they were left in the Raft log by
    // `addFromLog`. They use no memory, so they need no spilling.
    const left = this.#log?.source === undefined ? 0 : this.draft.slots.length;
    this.#spiller ??= new DraftSpiller(this.draft, this.#memory, left);
    for (const page of pages) this.draft.copy(page);
    this.#spiller.spillIfNeeded();
  }

  /**
   * Provides backpressure while pages are being spilled to disk. Returns a promise to await before
   * adding more pages, or undefined if there is no need to wait.
   */
  untilCapacity(): Promise<void> | undefined {
    return this.#spiller?.untilCapacity();
  }

  /**
   * Adds pages by reference, without loading them. They are read from the log until a checkpoint
   * includes them.
   */
  addFromLog({ numbers, pages }: LeftPages): void {
    this.#log ??= this.#openLog();
    const { file, source } = this.#log;
    const first = file.add(pages, numbers.length);
    if (source === undefined) {
      const content = Buffer.allocUnsafe(numbers.length * pageBytes);
      file.read(content, first * pageBytes);
      const pageAt = (at: number): Buffer => content.subarray(at * pageBytes, (at + 1) * pageBytes);
      this.copy(numbers.map((number, at) => ({ number, content: pageAt(at) })));
      return;
    }
    for (let at = 0; at < numbers.length; ) {
      const number = numbers[at] ?? 0;
      let count = 1;
      while (numbers[at + count] === number + count) count++;
      const slot = this.#memory.slots.takeRow(count);
      for (let i = 0; i < count; i++) source.add(slot + i, first + at + i);
      this.draft.putEach(number, slot, count);
      at += count;
    }
  }

  #openLog(): OpenLog {
    const { deps, sources } = this.#memory;
    const { logAccess } = deps;
    assert(logAccess !== undefined, 'pages stay in the log only where it can be read');
    const file = new LogFile(sources.logRuns, logAccess);
    const id = sources.freeId();
    return {
      file,
      source: id === undefined ? undefined : new TransactionSource(sources, id, file),
    };
  }

  /** Declares that no more pages will arrive. */
  end(): void {
    this.#spiller?.end();
    (this.#log?.source ?? this.#log?.file)?.close();
  }
}
