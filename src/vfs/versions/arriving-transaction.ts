import { assert } from '../../base/assert.ts';
import type { PagesInLog } from '../../pages/part-in-log.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { LogFile } from '../backing/log-file.ts';
import { TransactionSource } from '../backing/transaction-source.ts';
import type { CapturedPage } from '../files/paged-database.ts';
import type { BufferPool } from '../pool/buffer-pool.ts';
import { DraftSpiller } from '../pool/draft-spiller.ts';
import type { VersionDraft } from './version-draft.ts';

/** Pages of a part, which stay in the log. */
export interface LeftPages {
  readonly numbers: readonly number[];
  readonly pages: PagesInLog;
}

interface OpenLog {
  readonly file: LogFile;
  /** Undefined: too many sources are open, so the pages come into memory. */
  readonly source: TransactionSource<LogFile> | undefined;
}

/** A transaction that comes in parts from the log. Nobody sees it before the last one. */
export class ArrivingTransaction {
  readonly draft: VersionDraft;
  readonly #memory: BufferPool;
  #spiller: DraftSpiller | undefined;
  #log: OpenLog | undefined;

  constructor(draft: VersionDraft, memory: BufferPool) {
    this.draft = draft;
    this.#memory = memory;
  }

  /** Takes a copy of these pages. */
  copy(pages: readonly CapturedPage[]): void {
    // Pages that stay in the log need no memory.
    const left = this.#log?.source === undefined ? 0 : this.draft.slots.length;
    this.#spiller ??= new DraftSpiller(this.draft, this.#memory, left);
    for (const page of pages) this.draft.copy(page);
    this.#spiller.goOn();
  }

  /** See `Database.untilCapacity`. */
  untilCapacity(): Promise<void> | undefined {
    return this.#spiller?.untilCapacity();
  }

  /** Takes pages that stay in the log until a checkpoint has them. */
  leave({ numbers, pages }: LeftPages): void {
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

  /** No page will come any more. */
  end(): void {
    this.#spiller?.end();
    (this.#log?.source ?? this.#log?.file)?.close();
  }
}
