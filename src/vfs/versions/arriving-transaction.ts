import { assert } from '../../base/assert.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type { PagesInLog } from '../../protocol/part-in-log.ts';
import { LogFile } from '../backing/log-file.ts';
import type { Spill } from '../backing/transaction-source.ts';
import type { CapturedPage } from '../files/paged-database.ts';
import { DraftSpiller } from '../pool/draft-spiller.ts';
import type { PageMemory } from '../pool/page-memory.ts';
import type { VersionDraft } from './version-draft.ts';

/** Pages of a part, which stay in the log. */
export interface LeftPages {
  readonly numbers: readonly number[];
  readonly pages: PagesInLog;
}

/** A transaction that comes in parts from the log. Nobody sees it before the last one. */
export class ArrivingTransaction {
  readonly draft: VersionDraft;
  readonly #memory: PageMemory;
  #spiller: DraftSpiller | undefined;
  #log: { readonly file: LogFile; readonly spill: Spill | undefined } | undefined;

  constructor(draft: VersionDraft, memory: PageMemory) {
    this.draft = draft;
    this.#memory = memory;
  }

  /** Takes a copy of these pages. */
  copy(pages: readonly CapturedPage[]): void {
    // Pages that stay in the log need no room in memory.
    const left = this.#log?.spill === undefined ? 0 : this.draft.slots.length;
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
    const { file, spill } = this.#openLog();
    const first = file.add(pages, numbers.length);
    if (spill === undefined) {
      // Too many spill files are open.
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
      const slot = this.#memory.takeSpilled(spill, first + at, count, file.checksum());
      this.draft.putEach(number, slot, count);
      at += count;
    }
  }

  #openLog(): { readonly file: LogFile; readonly spill: Spill | undefined } {
    const { spilled } = this.#memory;
    const { logAccess, logRuns } = spilled;
    if (this.#log === undefined) {
      assert(logAccess !== undefined, 'pages stay in the log only where it can be read');
      const file = new LogFile(logRuns, logAccess);
      this.#log = { file, spill: spilled.open(file) };
    }
    return this.#log;
  }

  /** No page will come any more. */
  end(): void {
    this.#spiller?.end();
    if (this.#log === undefined) return;
    const { file, spill } = this.#log;
    if (spill === undefined) file.close();
    else this.#memory.spilled.close(spill);
  }
}
