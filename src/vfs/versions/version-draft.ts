import { assert } from '../../base/assert.ts';
import { copyBytes } from '../../base/copy-bytes.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type { CapturedPage } from '../files/paged-database.ts';
import { claimedPageCount } from '../page-one.ts';
import type { BufferPool } from '../pool/buffer-pool.ts';
import { type PageNodes, type Tree, TreeChange } from './page-map.ts';
import type { Version } from './version.ts';

/** The storage for the pages and page maps of all databases. */
export interface DraftStore {
  readonly memory: BufferPool;
  readonly nodes: PageNodes;
}

/**
 * The next version of a database while it is being built, which for a large transaction takes
 * several event loop turns. Its pages are invisible until `Database.publishDraft`.
 */
export class VersionDraft {
  /** The number of the new version. */
  readonly number: number;
  readonly tree: TreeChange;
  /** The numbers of the changed pages. */
  readonly numbers: number[] = [];
  /** The buffer pool slots that hold the changed pages, in the same order as `numbers`. */
  readonly slots: number[] = [];
  readonly #store: DraftStore;
  readonly #base: Tree;
  readonly #basePages: number;
  #highest = 0;
  #rowPages = 0;

  /**
   * @param base the previous version
   * @param number the number of the new version
   */
  constructor(store: DraftStore, base: Version, number: number) {
    this.#store = store;
    this.#base = base;
    this.#basePages = base.pageCount;
    this.number = number;
    this.tree = new TreeChange(store.nodes, base, number);
  }

  /** Returns true if the draft is based on this version. */
  follows({ root, levels }: Tree): boolean {
    return root === this.#base.root && levels === this.#base.levels;
  }

  /**
   * Sets the contents of a page, taking ownership of the slot. Each page may be set only once.
   * @param checksum see `CapturedPage`
   */
  put(page: number, slot: number, checksum?: number): void {
    const { memory } = this.#store;
    memory.slots.setBirth(slot, this.number);
    if (memory.slots.frameOf(slot) === 0) memory.checksums?.forget(slot, 1);
    else memory.checksums?.record(slot, checksum || memory.checksums.compute(memory.page(slot)));
    this.tree.growTo(page);
    this.tree.put(page, slot);
    this.numbers.push(page);
    this.slots.push(slot);
    if (page > this.#highest) this.#highest = page;
  }

  /** Like `put`, but maps `count` consecutive pages to consecutive slots. */
  putEach(page: number, slot: number, count: number): void {
    const last = page + count - 1;
    this.#store.memory.slots.setBirths(slot, count, this.number);
    this.#store.memory.checksums?.forget(slot, count);
    this.tree.growTo(last);
    this.tree.putEach(page, slot, count);
    for (let at = 0; at < count; at++) {
      this.numbers.push(page + at);
      this.slots.push(slot + at);
    }
    if (last > this.#highest) this.#highest = last;
  }

  /**
   * Maps consecutive new pages to consecutive slots, without listing them in `numbers` and `slots`.
   */
  putRow(page: number, slot: number, count: number): void {
    const { memory } = this.#store;
    memory.slots.setBirths(slot, count, this.number);
    memory.checksums?.forget(slot, count);
    this.#highest = Math.max(this.#highest, page + count - 1);
    this.tree.growTo(this.#highest);
    this.tree.putRow(page, slot, count);
    this.#rowPages += count;
  }

  /** The number of pages that this version adds to the store. */
  get newPages(): number {
    return this.slots.length + this.#rowPages;
  }

  /** Sets a page to a copy of these contents. */
  copy({ checksum, content, number }: CapturedPage): void {
    assert(content.length === pageBytes, 'a page is 4096 bytes');
    const { memory } = this.#store;
    const slot = memory.take();
    copyBytes(content, memory.page(slot));
    this.put(number, slot, checksum);
  }

  /**
   * The size of the database in this version, in pages. It is read from the header if page 1 has
   * changed. Otherwise it is the previous size or the highest changed page number, whichever is
   * larger.
   */
  get pageCount(): number {
    const one = this.numbers.indexOf(1);
    const claimed = one < 0 ? 0 : claimedPageCount(this.#store.memory.page(this.slots[one] ?? 0));
    return claimed || Math.max(this.#basePages, this.#highest);
  }

  /** Finalizes the draft with the given database size. */
  finish(pageCount: number): void {
    const last = Math.max(this.#basePages, this.#highest);
    this.tree.growTo(pageCount);
    for (let page = pageCount + 1; page <= last; page++) this.tree.put(page, 0);
  }

  /** Abandons the draft and frees its pages. */
  discard(): void {
    for (const slot of this.slots) this.#store.memory.free(slot);
    this.forget();
  }

  /** Abandons the draft without freeing its pages, which the caller still owns. */
  forget(): void {
    for (const node of this.tree.bornNodes) this.#store.nodes.free(node);
    this.slots.length = 0;
    this.tree.bornNodes.length = 0;
  }
}
