import type { Annotation } from '../../protocol/annotation.ts';
import type {
  CapturedPage,
  PagedDatabase,
  PagesOfPart,
  SpeculativeTransaction,
} from '../files/paged-database.ts';
import { claimedPageCount, schemaCookieOf } from '../page-one.ts';
import type { PageMemory } from '../pool/page-memory.ts';
import { readablePageOne } from './readable-page-one.ts';
import type { Version } from './version.ts';

/** A transaction that refers to its pages in the page store's memory, without copying them. */
export class CapturedTransaction implements SpeculativeTransaction {
  readonly database: PagedDatabase;
  readonly version: number;
  readonly before: Version;
  readonly pageCount: number;
  readonly shrinks: boolean;
  readonly annotation: Annotation | undefined;
  /** The numbers of the changed pages. */
  readonly numbers: readonly number[];
  /** The buffer pool slots that hold the changed pages, in the same order as `numbers`. */
  readonly slots: readonly number[];
  readonly #memory: PageMemory;

  constructor(
    database: PagedDatabase,
    before: Version,
    version: { readonly number: number; readonly pageCount: number },
    { numbers, slots }: Pick<CapturedTransaction, 'numbers' | 'slots'>,
    annotation?: Annotation,
  ) {
    this.annotation = annotation;
    this.database = database;
    this.version = version.number;
    this.before = before;
    this.pageCount = version.pageCount;
    this.shrinks = version.pageCount < before.pageCount;
    this.numbers = numbers;
    this.slots = slots;
    this.#memory = database.store.memory;
  }

  get changedPages(): number {
    return this.numbers.length;
  }

  get deletes(): boolean {
    const [slot] = this.slots;
    if (slot === undefined || this.numbers.length !== 1 || this.numbers[0] !== 1) return false;
    return claimedPageCount(this.#memory.page(slot)) === 0;
  }

  get changesSchema(): boolean {
    const at = this.numbers.indexOf(1);
    // Avoid a negative index, which sends V8 down a slow path.
    const slot = at < 0 ? undefined : this.slots[at];
    if (slot === undefined) return false;
    const cookie = schemaCookieOf(this.#memory.page(slot));
    const old = readablePageOne(this.database, this.before);
    return old === undefined || schemaCookieOf(old) !== cookie;
  }

  get pages(): readonly CapturedPage[] {
    const memory = this.#memory;
    return this.slots.map((slot, at) => ({
      number: this.numbers[at] ?? 0,
      content: memory.page(slot),
      checksum: memory.checksums?.of(slot),
    }));
  }

  runsFrom(from: number, count: number, buffer: () => SharedArrayBuffer): PagesOfPart {
    const numbers = this.numbers.slice(from, from + count);
    const slots = this.slots.slice(from, from + count);
    return { numbers, runs: this.#memory.share(slots, buffer) };
  }
}
