import { assert } from '../../base/assert.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type {
  CapturedPage,
  OpenWrite,
  PagedDatabase,
  SpeculativeTransaction,
} from '../files/paged-database.ts';
import {
  claimedPageCount,
  deletedDatabasePage,
  emptyDatabasePage,
  schemaCookieOf,
} from '../page-one.ts';
import type { PageCapacity, PageStore } from '../page-store.ts';
import { ArrivingTransaction, type LeftPages } from './arriving-transaction.ts';
import { CapturedTransaction } from './captured-transaction.ts';
import { ChangeCounter, type Counter } from './change-counter.ts';
import type { SharedVersion } from './database-view.ts';
import { type Image, imageOf } from './image.ts';
import { slotOf, TreeChange, walk } from './page-map.ts';
import { PinnedVersions, Version } from './version.ts';
import { VersionDraft } from './version-draft.ts';

/**
 * The pages of one database in versions. Raft has committed one version; speculative transactions have made newer ones, of which
 * the newest is the head. Each SQLite transaction pins a version, and sees it until it ends.
 */
export class Database implements PagedDatabase {
  readonly store: PageStore;
  /** The name of OPEN, one character for each byte. */
  readonly name: string;
  /**
   * Grows when a schema that connections may know is gone without a larger schema cookie: a dropped transaction, a replaced
   * or deleted database. Connections then forget the schema.
   */
  schemaEpoch = 0;
  /** The transaction that holds SQLite's write lock. */
  writer: OpenWrite | undefined;
  /** What pinned versions keep: a slot, or a node as a negative number. */
  readonly #pinned = new PinnedVersions<number>();
  readonly #counter: Counter;
  #chain: Speculative[] = [];
  #committed: Version;
  #head: Version;
  #nextVersion = 1;
  #pages = 0;
  #closed = false;
  /** What `applyPart` has taken. */
  #arriving: ArrivingTransaction | undefined;

  /** A new, empty database. `counter` is for the test that shows what happens when numbers are used twice. */
  constructor(store: PageStore, name: string, counter: Counter = new ChangeCounter()) {
    this.store = store;
    this.name = name;
    this.#counter = counter;
    const { memory, nodes } = store;
    const tree = new TreeChange(nodes, { root: nodes.take(0), levels: 1 }, 0);
    const slot = this.#copied(emptyDatabasePage());
    memory.slots.setBirth(slot, 0);
    tree.put(1, slot);
    this.#pages = 1;
    this.#committed = new Version(0, tree, 1, this.#counter.next());
    this.#head = this.#committed;
    store.dataPages++;
  }

  get committedVersion(): number {
    return this.#committed.number;
  }

  get headVersion(): number {
    return this.#head.number;
  }

  /** Size of the committed version, in pages. A new database has one page. */
  get committedPageCount(): number {
    return this.#committed.pageCount;
  }

  /** Transactions that Raft has not committed yet. */
  get speculativeCount(): number {
    return this.#chain.length;
  }

  /** A connection holds SQLite's write lock. */
  get writing(): boolean {
    return this.writer !== undefined;
  }

  get capacity(): PageCapacity {
    return this.store.capacity;
  }

  /** Versions that are pinned. */
  get pinCount(): number {
    return this.#pinned.size;
  }

  /** Pages of all versions together, each stored page counted once. */
  countPages(): number {
    return this.#pages;
  }

  /** What plain reads see. */
  get committed(): Version {
    return this.#committed;
  }

  /** What the next writer builds on. */
  get head(): Version {
    return this.#head;
  }

  /**
   * What a new transaction sees. On full disks the head may not be committed for a long time, and
   * nobody can write on top of it. A transaction that read it would only have to wait.
   */
  get startVersion(): Version {
    return this.store.refusesWrites ? this.#committed : this.#head;
  }

  /** A number that changes with the schema of the head. See also `schemaEpoch`. */
  get schemaCookie(): number {
    const pageOne = this.page(1, this.#head);
    return pageOne === undefined ? 0 : schemaCookieOf(pageOne);
  }

  /** Keeps every page of `version` until the matching `unpin`. */
  pin(version: Version): void {
    this.#pinned.pin(version);
  }

  unpin(version: Version): void {
    assert(version.pinCount > 0, 'a version is unpinned as often as it was pinned');
    // Older pinned versions may need the same things; newer ones do not.
    this.#buryAll(this.#pinned.unpin(version), version.number + 1);
  }

  /** Content of a page in `version`. Undefined: the page was never written. */
  page(number: number, version: Version, mayWait = true): Uint8Array | undefined {
    const slot = this.slotOf(number, version);
    return slot === 0 ? undefined : this.store.memory.page(slot, mayWait);
  }

  /** The slot of a page in `version`. 0: the page was never written. */
  slotOf(number: number, version: Version): number {
    return number > version.pageCount ? 0 : slotOf(this.store.nodes.blocks, version, number);
  }

  /** The pages of a writer, by number, become the new head. All slots belong to the database from now on. */
  publish(slots: ReadonlyMap<number, number>, pageCount: number): SpeculativeTransaction {
    const draft = this.draft();
    for (const [page, slot] of slots) draft.put(page, slot);
    return this.publishDraft(draft, pageCount);
  }

  /** Begins a version that follows the head. No other version may be published before it. */
  draft(): VersionDraft {
    return new VersionDraft(this.store, this.#head, this.#nextVersion++);
  }

  /** The draft becomes the new head. */
  publishDraft(draft: VersionDraft, pageCount: number): SpeculativeTransaction {
    assert(!this.#closed, 'a closed database takes no transactions');
    assert(draft.follows(this.#head), 'a version follows the head');
    draft.finish(pageCount);
    const { number, tree } = draft;
    this.#pages += draft.newPages;
    const version = new Version(number, tree, pageCount, this.#counter.next());
    const transaction = new CapturedTransaction(this, this.#head, version, draft);
    this.#chain.push({ version, tree, transaction });
    this.#setHead(version);
    return transaction;
  }

  /** A version as another thread can read it. Keep it pinned until that thread has done with it. */
  shared(version: Version): SharedVersion {
    const { number, root, levels, pageCount, counter } = version;
    const { schemaEpoch, capacity } = this;
    return { number, root, levels, pageCount, counter, schemaEpoch, capacity };
  }

  /** A writer deletes everything: the head becomes an empty database. */
  publishDeletion(): SpeculativeTransaction {
    this.schemaEpoch++;
    return this.publish(new Map([[1, this.#copied(deletedDatabasePage())]]), 1);
  }

  /** Raft has committed the oldest speculative transaction: plain reads see it from now on. */
  commitOldest(): SpeculativeTransaction {
    const oldest = this.#chain.shift();
    assert(oldest !== undefined, 'a transaction is committed after it was captured');
    const { version, tree, transaction } = oldest;
    this.#committed = version;
    this.store.changedPages += transaction.changedPages;
    this.#buryAll(tree.deadSlots, version.number);
    for (const node of tree.deadNodes) this.#bury(-node, version.number);
    return transaction;
  }

  /**
   * Leadership was lost: forgets every speculative transaction, and dooms the open writer.
   * @param keptPages so many pages of the oldest transaction are in the committed log. The rest may still come from the next
   * leader, so these pages stay as if they had come from another server: see `applyPart`.
   */
  dropSpeculative(keptPages = 0): void {
    const chain = this.#chain;
    this.#chain = [];
    const kept = this.#takeOut(chain, keptPages);
    for (const { version } of chain) version.dropped = true;
    for (const { transaction, tree } of chain) {
      for (const slot of transaction.slots)
        if (!kept.has(slot)) this.#bury(slot, this.#nextVersion);
      for (const node of tree.bornNodes) this.#bury(-node, this.#nextVersion);
    }
    if (this.writer !== undefined) {
      this.writer.doomed = true;
      // Its pager may already have written the next counter to its own page 1.
      this.#counter.next();
    }
    this.schemaEpoch++;
    this.#restamp();
    if (kept.size === 0) return;
    this.#arriving = this.#beginArrival();
    for (const [slot, page] of kept) this.#arriving.draft.put(page, slot);
  }

  /** Slots with the first pages of the oldest transaction, and their numbers. The slots belong to nobody then. */
  #takeOut(
    [oldest, ...others]: readonly Speculative[],
    count: number,
  ): ReadonlyMap<number, number> {
    const taken = new Map<number, number>();
    if (oldest === undefined || count === 0) return taken;
    const { numbers, slots } = oldest.transaction;
    // A thread may still read the dropped version. Then it keeps the slots.
    const isRead = [oldest, ...others].some(({ version }) => version.pinCount > 0);
    for (let at = 0; at < Math.min(count, slots.length); at++) {
      const slot = slots[at] ?? 0;
      const own = isRead ? this.#copied(this.store.memory.page(slot)) : slot;
      taken.set(own, numbers[at] ?? 0);
    }
    if (!isRead) this.#pages -= taken.size;
    return taken;
  }

  /** Takes a part of a transaction that another server's leader has committed. Nobody sees it before `applyParts`. */
  applyPart(pages: readonly CapturedPage[] | LeftPages): void {
    this.#arriving ??= this.#beginArrival();
    if ('numbers' in pages) this.#arriving.leave(pages);
    else this.#arriving.copy(pages);
  }

  /** Resolves when more parts should come: before, they would need too much memory. Undefined: they can come now. */
  untilCapacity(): Promise<void> | undefined {
    return this.#arriving?.untilCapacity();
  }

  #beginArrival(): ArrivingTransaction {
    return new ArrivingTransaction(this.draft(), this.store.memory);
  }

  /** All parts have arrived: applies them. */
  applyParts(): void {
    const arriving = this.#arriving;
    assert(arriving !== undefined && this.#chain.length === 0, 'parts come from another leader');
    this.#arriving = undefined;
    arriving.end();
    if (this.writer !== undefined) this.dropSpeculative();
    this.publishDraft(arriving.draft, arriving.draft.pageCount);
    this.commitOldest();
  }

  /** The other parts will never come. */
  dropParts(): void {
    this.#arriving?.end();
    this.#arriving?.draft.discard();
    this.#arriving = undefined;
  }

  /**
   * Applies pages that another server's leader committed. Nothing speculative may be left. The new size is the one that page 1
   * claims, if it is among the pages; else the size stays or grows. Page 1 alone with size 0 deletes the database.
   * @param pageCount the new size, if it is known
   */
  applyRemote(pages: readonly CapturedPage[], pageCount = this.#pageCountAfter(pages)): void {
    assert(this.#chain.length === 0, 'nothing is speculative while another server leads');
    if (this.writer !== undefined) this.dropSpeculative();
    const slots = new Map<number, number>();
    for (const { number, content } of pages) {
      if (number > pageCount) continue;
      const known = slots.get(number);
      if (known === undefined) slots.set(number, this.#copied(content));
      else this.store.memory.page(known).set(content);
    }
    this.publish(slots, pageCount);
    this.commitOldest();
  }

  /** Pins the committed version, for snapshots and dumps. */
  pinCommitted(): Image {
    return imageOf(this, this.#committed);
  }

  /**
   * Replaces everything by an image: pages 1 to n in order, 4096 bytes each. Speculative transactions are dropped. Pinned
   * versions stay.
   */
  restore(image: Iterable<Uint8Array>): void {
    this.dropParts();
    this.dropSpeculative();
    const slots = new Map<number, number>();
    for (const content of image) slots.set(slots.size + 1, this.#copied(content));
    assert(slots.size > 0, 'an image has at least one page');
    this.publish(slots, slots.size);
    this.commitOldest();
  }

  /** Gives the memory back. Transactions that are still open fail with 10506 from now on. */
  close(): void {
    if (this.#closed) return;
    this.dropParts();
    this.dropSpeculative();
    this.#closed = true;
    this.store.dataPages -= this.#head.pageCount;
    this.#committed.dropped = true;
    const { nodes } = this.store;
    const dead: number[] = [];
    walk(
      nodes,
      this.#committed,
      (node) => dead.push(-node),
      (slot) => dead.push(slot),
    );
    for (const thing of dead) this.#bury(thing, this.#nextVersion);
  }

  /** Nothing can be read from the database any more. */
  get closed(): boolean {
    return this.#closed;
  }

  /** Same content, but SQLite's pagers must not take their caches for it: some have seen what was dropped. */
  #restamp(): void {
    const { number, pageCount } = this.#committed;
    this.#committed = new Version(number, this.#committed, pageCount, this.#counter.next());
    this.#setHead(this.#committed);
  }

  #setHead(version: Version): void {
    this.store.dataPages += version.pageCount - this.#head.pageCount;
    this.#head = version;
  }

  #buryAll(things: readonly number[], death: number): void {
    this.store.freeing.add(things, (thing) => this.#bury(thing, death));
  }

  /** A slot, or a node as a negative number, is no part of versions from `death` on. Frees it unless a pinned version has it. */
  #bury(thing: number, death: number): void {
    const { memory, nodes } = this.store;
    const birth = thing > 0 ? memory.slots.birthOf(thing) : (nodes.births[-thing] ?? 0);
    if (this.#pinned.keep(thing, { birth, death })) return;
    if (thing < 0) nodes.give(-thing);
    else {
      memory.give(thing);
      this.#pages--;
    }
  }

  #pageCountAfter(pages: readonly CapturedPage[]): number {
    let highest = this.#head.pageCount;
    let pageOne: Uint8Array | undefined;
    for (const { number, content } of pages) {
      if (number === 1) pageOne = content;
      if (number > highest) highest = number;
    }
    if (pageOne === undefined) return highest;
    const claimed = claimedPageCount(pageOne);
    if (claimed > 0) return claimed;
    if (pages.length === 1) this.schemaEpoch++;
    return pages.length === 1 ? 1 : highest;
  }

  #copied(content: Uint8Array): number {
    assert(content.length === pageBytes, 'a page is 4096 bytes');
    const { memory } = this.store;
    const slot = memory.take();
    memory.page(slot).set(content);
    return slot;
  }
}

/** A speculative transaction, and what it has made. */
interface Speculative {
  readonly version: Version;
  readonly tree: TreeChange;
  readonly transaction: CapturedTransaction;
}
