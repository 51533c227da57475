import type { CapturedPage } from '../files/paged-database.ts';
import { claimedPageCount } from '../page-one.ts';
import type { BufferPool } from '../pool/buffer-pool.ts';
import { type PageNodes, type Tree, TreeChange } from './page-map.ts';
import type { Version } from './version.ts';

/** Where the pages and the page maps of all databases are. */
export interface DraftStore {
  readonly memory: BufferPool;
  readonly nodes: PageNodes;
}

/**
 * The next version of a database while it is made. A large transaction needs several turns of the event loop for it. Nobody sees the
 * pages before `Database.publishDraft`.
 */
export class VersionDraft {
  /** That of the version. */
  readonly number: number;
  readonly tree: TreeChange;
  /** The numbers of the changed pages. */
  readonly numbers: number[] = [];
  /** Their slots. */
  readonly slots: number[] = [];
  readonly #store: DraftStore;
  readonly #base: Tree;
  readonly #basePages: number;
  #highest = 0;
  #rowPages = 0;

  /** @param base the version before this one */
  constructor(store: DraftStore, base: Version, number: number) {
    this.#store = store;
    this.#base = base;
    this.#basePages = base.pageCount;
    this.number = number;
    this.tree = new TreeChange(store.nodes, base, number);
  }

  /** Whether the draft follows this version. */
  follows({ root, levels }: Tree): boolean {
    return root === this.#base.root && levels === this.#base.levels;
  }

  /** Gives a page a new content. The slot belongs to the draft from now on. Each page may come once. */
  put(page: number, slot: number): void {
    this.#store.memory.slots.setBirth(slot, this.number);
    this.tree.growTo(page);
    this.tree.put(page, slot);
    this.numbers.push(page);
    this.slots.push(slot);
    if (page > this.#highest) this.#highest = page;
  }

  /** The same for `count` pages that follow each other, and as many slots. */
  putEach(page: number, slot: number, count: number): void {
    const last = page + count - 1;
    this.#store.memory.slots.setBirths(slot, count, this.number);
    this.tree.growTo(last);
    this.tree.putEach(page, slot, count);
    for (let at = 0; at < count; at++) {
      this.numbers.push(page + at);
      this.slots.push(slot + at);
    }
    if (last > this.#highest) this.#highest = last;
  }

  /** Gives new pages that follow each other slots that follow each other. They are not in `numbers` and `slots`. */
  putRow(page: number, slot: number, count: number): void {
    const { memory } = this.#store;
    memory.slots.setBirths(slot, count, this.number);
    this.#highest = Math.max(this.#highest, page + count - 1);
    this.tree.growTo(this.#highest);
    this.tree.putRow(page, slot, count);
    this.#rowPages += count;
  }

  /** How many pages the version brings. */
  get newPages(): number {
    return this.slots.length + this.#rowPages;
  }

  /** Gives a page a copy of this content. */
  copy({ content, number }: CapturedPage): void {
    const { memory } = this.#store;
    const slot = memory.take();
    memory.page(slot).set(content);
    this.put(number, slot);
  }

  /** The size that the changed pages give to the database. */
  get pageCount(): number {
    const one = this.numbers.indexOf(1);
    const claimed = one < 0 ? 0 : claimedPageCount(this.#store.memory.page(this.slots[one] ?? 0));
    return claimed || Math.max(this.#basePages, this.#highest);
  }

  /** Ends the draft with this size. */
  finish(pageCount: number): void {
    const last = Math.max(this.#basePages, this.#highest);
    this.tree.growTo(pageCount);
    for (let page = pageCount + 1; page <= last; page++) this.tree.put(page, 0);
  }

  /** The version will never be published: gives the pages back. */
  discard(): void {
    for (const slot of this.slots) this.#store.memory.give(slot);
    this.forget();
  }

  /** The version will never be published. Its pages belong to somebody else. */
  forget(): void {
    for (const node of this.tree.bornNodes) this.#store.nodes.give(node);
    this.slots.length = 0;
    this.tree.bornNodes.length = 0;
  }
}
