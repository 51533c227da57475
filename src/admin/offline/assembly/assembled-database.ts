import { closeSync, openSync, readSync, truncateSync } from 'node:fs';
import { blankFreePages, finishFile } from '../../../archive/restore/finish-file.ts';
import { PartsFile } from '../../../archive/restore/parts-file.ts';
import { WireError } from '../../../base/errors.ts';
import type { Index } from '../../../base/ids.ts';
import { type DeltaGroup, type Page, pageBytes } from '../../../protocol/commands.ts';
import { type Checksum, expandDelta } from '../../../protocol/page-delta.ts';
import { writeAll } from '../../../runtime/process/write-all.ts';
import { claimedPageCount, isDeletion } from '../../../vfs/page-one.ts';

/**
 * What is known about a page:
 * - `intact`: a checksum shows that it is the right one.
 * - `unverified`: it comes from a snapshot that is damaged at an unknown place.
 * - `lost`: the file holds an older version of it, or zeros.
 */
const pageStates = { intact: 0, unverified: 1, lost: 2 } as const;
export type PageState = keyof typeof pageStates;

const chunkPages = 256;

/** A database that is being pieced together in a file, and the state of each of its pages. */
export class AssembledDatabase {
  readonly path: string;
  /** Set if the entries after this one cannot be applied to this database. */
  frozenAt: Index | undefined;
  #pageCount = 0;
  #states = new Uint8Array(chunkPages);
  /** The state of a page that nothing has written. It is all zeros, unless history is missing. */
  #unwritten: PageState;
  #parts: PartsFile | undefined;

  /** @param isNew whether the database is known not to have existed before */
  constructor(path: string, isNew: boolean) {
    this.path = path;
    this.#unwritten = isNew ? 'intact' : 'lost';
    closeSync(openSync(path, 'wx', 0o600));
  }

  /** 0 if the database was deleted. */
  get pageCount(): number {
    return this.#pageCount;
  }

  pagesThatAre(state: PageState): number[] {
    const numbers: number[] = [];
    for (let number = 1; number <= this.#pageCount; number++) {
      if (this.#states[number] === pageStates[state]) numbers.push(number);
    }
    return numbers;
  }

  /** Gives the database the size that it has in a snapshot or checkpoint, whose pages follow. */
  resetTo(pageCount: number): void {
    this.dropParts();
    this.frozenAt = undefined;
    this.#unwritten = 'intact';
    this.#resize(pageCount);
    this.#states.fill(pageStates.lost, 1, pageCount + 1);
  }

  /** Writes pages without changing the size of the database. */
  put(pages: readonly Page[], state: PageState): void {
    this.#whileOpen((file) => {
      for (const { content, number } of pages) {
        if (number > this.#pageCount) continue;
        writeAll(file, [content], (number - 1) * pageBytes);
        this.#states[number] = pageStates[state];
      }
    });
  }

  /** Applies the pages of a transaction, as `Database.applyRemote` does. */
  applyRemote(pages: readonly Page[]): void {
    if (isDeletion(pages)) {
      this.resetTo(0);
      return;
    }
    const pageOne = pages.findLast(({ number }) => number === 1);
    const highest = pages.reduce((max, { number }) => Math.max(max, number), this.#pageCount);
    this.#resize((pageOne && claimedPageCount(pageOne.content)) || highest);
    this.put(pages, 'intact');
  }

  /** Applies a delta. The pages of a group that does not match its base are lost. */
  applyDelta(groups: readonly DeltaGroup[], checksum: Checksum): void {
    const lost: number[] = [];
    const pages = groups.flatMap((group) => {
      try {
        return expandDelta([group], (number) => this.read(number), checksum);
      } catch (error) {
        if (!(error instanceof WireError)) throw error;
        lost.push(...group.pages.map(({ number }) => number));
        return [];
      }
    });
    this.#resize(Math.max(this.#pageCount, ...lost));
    this.applyRemote(pages);
    for (const number of lost) this.#states[number] = pageStates.lost;
  }

  /** Holds back one part of a large transaction, and applies all of them after the last. */
  applyPart(pages: readonly Page[], isLast: boolean): void {
    this.#parts ??= new PartsFile(`${this.path}-parts`);
    this.#parts.add(pages);
    if (!isLast) return;
    for (const some of this.#parts.pages()) this.applyRemote(some);
    this.dropParts();
  }

  dropParts(): void {
    this.#parts?.remove();
    this.#parts = undefined;
  }

  /** Reads pages. Those beyond the end are zeros. */
  read(first: number, count = 1): Buffer {
    const bytes = Buffer.alloc(count * pageBytes);
    this.#whileOpen((file) => readSync(file, bytes, 0, bytes.length, (first - 1) * pageBytes));
    return bytes;
  }

  *chunks(): Generator<Buffer> {
    for (let first = 1; first <= this.#pageCount; first += chunkPages) {
      yield this.read(first, Math.min(chunkPages, this.#pageCount - first + 1));
    }
  }

  /** Turns the file into a standalone database with a rollback journal, and fsyncs it. */
  finish(): void {
    this.#whileOpen((file) => {
      // The freelist of a damaged database may be outdated, and list pages that are in use.
      const isWhole =
        this.pagesThatAre('lost').length + this.pagesThatAre('unverified').length === 0;
      if (isWhole) blankFreePages(file, this.#pageCount);
      finishFile(file);
    });
  }

  /** Frees the file's space. */
  remove(): void {
    this.resetTo(0);
  }

  #resize(pageCount: number): void {
    if (pageCount === this.#pageCount) return;
    if (pageCount >= this.#states.length) {
      const states = new Uint8Array(2 * pageCount);
      states.set(this.#states);
      this.#states = states;
    }
    this.#states.fill(pageStates[this.#unwritten], this.#pageCount + 1, pageCount + 1);
    this.#pageCount = pageCount;
    truncateSync(this.path, pageCount * pageBytes);
  }

  /** The file is open only briefly, so that descriptors do not limit the number of databases. */
  #whileOpen(use: (file: number) => void): void {
    const file = openSync(this.path, 'r+');
    try {
      use(file);
    } finally {
      closeSync(file);
    }
  }
}
