import { assert } from '../../base/assert.ts';
import type { Attachment } from '../../base/attached-map.ts';
import { copyBytes } from '../../base/copy-bytes.ts';
import type { Annotation } from '../../protocol/annotation.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type {
  CapturedPage,
  OpenWrite,
  PagedDatabase,
  SpeculativeTransaction,
} from '../files/paged-database.ts';
import { refusalOfData, refusalOfFileSize, usedPageCount } from '../max-size.ts';
import {
  claimedPageCount,
  deletedDatabasePage,
  emptyDatabasePage,
  isDeletion,
  schemaCookieOf,
} from '../page-one.ts';
import type { PageCapacity, PageStore } from '../page-store.ts';
import { ArrivingTransaction, type LeftPages } from './arriving-transaction.ts';
import { CapturedTransaction } from './captured-transaction.ts';
import { ChangeCounter, type Counter } from './change-counter.ts';
import type { SharedVersion } from './database-view.ts';
import { type Image, imageOf } from './image.ts';
import { slotOf, TreeChange, walk } from './page-map.ts';
import { readablePageOne } from './readable-page-one.ts';
import { PinnedVersions, Version } from './version.ts';
import { VersionDraft } from './version-draft.ts';

const emptyPage = emptyDatabasePage();

/** The pinned version of another database from which a fork starts. */
export interface Origin {
  readonly version: Version;
  /** Called once the fork is closed and has no readers left. */
  release(): void;
}

/**
 * The multi-version page store of one database. One version is committed by Raft. Speculative
 * transactions, which have been executed but not yet committed, form a chain of newer versions that
 * ends at the head. Each SQLite transaction pins a version and sees it until the transaction ends.
 */
export class Database implements PagedDatabase {
  readonly store: PageStore;
  /** The database name that the client gave in its OPEN request, decoded as Latin-1. */
  readonly name: string;
  /** Numbers the store's databases in the order of their creation. */
  readonly serial: number;
  /** The transaction that holds SQLite's write lock. */
  writer: OpenWrite | undefined;
  /** The `max-size` setting, in pages. A session sets it before each of its requests. */
  maxPages: number | undefined;
  /** Called once, when no version is pinned any more. */
  onUnpinned: (() => void) | undefined;
  attachments: Attachment | undefined;
  /**
   * Tracks the pinned versions, and the pages and page map nodes that only they still need. Both
   * kinds of object share one number space: a page is stored as its slot number, and a node as its
   * negated node number.
   */
  readonly #pinned = new PinnedVersions<number>();
  readonly #counter: Counter;
  #chain: Speculative[] = [];
  #committed: Version;
  #head: Version;
  #nextVersion = 1;
  #pages = 0;
  /** The `schemaEpoch` of the next version. */
  #schemaEpoch = 0;
  #schemaEdits = 0;
  #closed = false;
  /** The large transaction that `applyPart` is currently receiving. */
  #arriving: ArrivingTransaction | undefined;
  readonly #origin: Origin | undefined;

  /**
   * Creates an empty database.
   * @param counter generates the versions' change counters. Only tests pass their own, to show what
   * goes wrong when the values repeat
   * @param origin makes this a fork, which starts with that content, and is not among the store's data
   */
  constructor(
    store: PageStore,
    name: string,
    counter: Counter = new ChangeCounter(),
    origin?: Origin,
  ) {
    this.store = store;
    this.name = name;
    this.serial = ++store.lastSerial;
    this.#counter = counter;
    this.#origin = origin;
    if (origin !== undefined) {
      const { number, pageCount } = origin.version;
      this.#committed = new Version(number, origin.version, pageCount, counter.next(), 0);
      this.#head = this.#committed;
      this.#nextVersion = number + 1;
      return;
    }
    const { memory, nodes } = store;
    const tree = new TreeChange(nodes, { root: nodes.take(0), levels: 1 }, 0);
    const slot = this.#copied(emptyPage);
    memory.slots.setBirth(slot, 0);
    tree.put(1, slot);
    this.#pages = 1;
    this.#committed = new Version(0, tree, 1, this.#counter.next(), 0);
    this.#head = this.#committed;
    store.dataPages++;
  }

  get committedVersion(): number {
    return this.#committed.number;
  }

  get headVersion(): number {
    return this.#head.number;
  }

  /** The size of the committed version, in pages. A new database has one page. */
  get committedPageCount(): number {
    return this.#committed.pageCount;
  }

  /** The number of transactions that Raft has not committed yet. */
  get speculativeCount(): number {
    return this.#chain.length;
  }

  /** True if one of those transactions deletes the database. */
  get hasSpeculativeDeletion(): boolean {
    return this.#chain.some(({ transaction }) => transaction.deletes);
  }

  /** True if a connection holds SQLite's write lock. */
  get writing(): boolean {
    return this.writer !== undefined;
  }

  get capacity(): PageCapacity {
    const { maxPages, store } = this;
    return maxPages === undefined ? store.capacity : { ...store.capacity, maxPages };
  }

  /**
   * Checks `max-size` for a version that a client uploads as pages.
   * @throws DqliteError `overMaxSize`
   */
  checkMaxSize(pageCount: number, pageOne: Uint8Array): void {
    const { head, maxPages } = this;
    if (maxPages === undefined) return;
    const before = usedPageCount(head.pageCount, readablePageOne(this, head));
    const refusal =
      refusalOfData(maxPages, before, usedPageCount(pageCount, pageOne)) ??
      refusalOfFileSize(maxPages, head.pageCount, pageCount);
    if (refusal !== undefined) throw refusal;
  }

  /** The number of pinned versions. */
  get pinCount(): number {
    return this.#pinned.size;
  }

  /** Returns the number of pages across all versions, counting each shared page once. */
  countPages(): number {
    return this.#pages;
  }

  /**
   * The latest version that Raft has committed. Reads outside an explicit transaction see this
   * version.
   */
  get committed(): Version {
    return this.#committed;
  }

  /** The newest version, which Raft may not have committed yet. The next writer builds on it. */
  get head(): Version {
    return this.#head;
  }

  /**
   * The version that a new transaction sees. This is normally the newest version (the head), even
   * if it is not committed yet. While disks are full, it is the committed version instead. No
   * writes are possible then, and the head may stay uncommitted for a long time, so a transaction
   * that read it would be left waiting for that commit.
   */
  get startVersion(): Version {
    return this.store.refusesWrites ? this.#committed : this.#head;
  }

  /** The schema cookie of the newest version. See also `Version.schemaEpoch`. */
  get schemaCookie(): number {
    return this.schemaCookieIn(this.#head);
  }

  /** Returns the schema cookie of a version, or 0 if its first page cannot be read. */
  schemaCookieIn(version: Version): number {
    if (version.schemaCookie === undefined) {
      const pageOne = readablePageOne(this, version);
      version.schemaCookie = pageOne && schemaCookieOf(pageOne);
    }
    return version.schemaCookie ?? 0;
  }

  /**
   * Returns false if the database has been dropped since `snapshot`. A transaction must not move to
   * the head then, even if it would see the same rows, because that is another database.
   */
  mayRebase(snapshot: Version): boolean {
    return snapshot.schemaEpoch === this.#head.schemaEpoch;
  }

  /** Keeps every page of `version` alive until the matching `unpin`. */
  pin(version: Version): void {
    this.#pinned.pin(version);
  }

  unpin(version: Version): void {
    assert(version.pinCount > 0, 'a version is unpinned as often as it was pinned');
    // Free the pages that this version was keeping alive, unless an older pinned version still
    // needs them. No newer version can need them, because each such page is held by the newest
    // pinned version that contains it.
    this.#retireAll(this.#pinned.unpin(version), version.number + 1);
    if (this.pinCount > 0) return;
    if (this.#closed) this.#origin?.release();
    this.onUnpinned?.();
    this.onUnpinned = undefined;
  }

  /** Returns the contents of a page in `version`, or undefined if it was never written. */
  page(number: number, version: Version, mayWait = true): Uint8Array | undefined {
    const slot = this.slotOf(number, version);
    return slot === 0 ? undefined : this.store.memory.page(slot, mayWait);
  }

  /** Returns the slot of a page in `version`, or 0 if it was never written. */
  slotOf(number: number, version: Version): number {
    return number > version.pageCount ? 0 : slotOf(this.store.nodes.blocks, version, number);
  }

  /**
   * Makes a transaction's pages the newest version of the database. `slots` maps each changed page
   * number to the buffer pool slot that holds its contents. The database takes ownership of those
   * slots.
   */
  publish(
    slots: ReadonlyMap<number, number>,
    pageCount: number,
    annotation?: Annotation,
  ): SpeculativeTransaction {
    const draft = this.draft();
    for (const [page, slot] of slots) draft.put(page, slot);
    return this.publishDraft(draft, pageCount, annotation);
  }

  /**
   * Starts building the next version on top of the newest one. No other version may be published
   * until this draft has been published or abandoned.
   */
  draft(): VersionDraft {
    return new VersionDraft(this.store, this.#head, this.#nextVersion++);
  }

  /** Publishes a draft as the newest version. */
  publishDraft(
    draft: VersionDraft,
    pageCount: number,
    annotation?: Annotation,
  ): SpeculativeTransaction {
    assert(!this.#closed, 'a closed database takes no transactions');
    assert(draft.follows(this.#head), 'a version follows the head');
    draft.finish(pageCount);
    const { number, tree } = draft;
    this.#pages += draft.newPages;
    const version = new Version(number, tree, pageCount, this.#counter.next(), this.#schemaEpoch);
    const transaction = new CapturedTransaction(this, this.#head, version, draft, annotation);
    this.#chain.push({ version, tree, transaction });
    this.#setHead(version);
    return transaction;
  }

  /**
   * Returns a version in a form that another thread can read. Keep it pinned until that thread is
   * done with it.
   */
  shared(version: Version): SharedVersion {
    const { number, root, levels, pageCount, counter } = version;
    const schemaEpoch = version.schemaEpoch + version.schemaEdits;
    const { capacity } = this;
    const schemaCookie = this.schemaCookieIn(version);
    return { number, root, levels, pageCount, counter, schemaCookie, schemaEpoch, capacity };
  }

  /** Call this if the next version may reuse a schema cookie for a different schema. */
  beginSchemaEpoch(): void {
    this.#schemaEpoch++;
  }

  /**
   * Call this if the newest version may have a new schema under the old cookie. As in SQLite, open
   * connections do not notice that. Those of SQL threads must, because they stand in for new ones.
   */
  noteSchemaEdit(): void {
    this.#head.schemaEdits = ++this.#schemaEdits;
  }

  /**
   * Publishes an empty database as the newest version, on behalf of a transaction that deletes the
   * database.
   */
  publishDeletion(): SpeculativeTransaction {
    this.beginSchemaEpoch();
    return this.publish(new Map([[1, this.#copied(deletedDatabasePage())]]), 1);
  }

  /**
   * Marks the oldest speculative (executed but uncommitted) transaction as committed by Raft. Its
   * version becomes `committed`, which reads outside an explicit transaction see.
   */
  commitOldest(): SpeculativeTransaction {
    const oldest = this.#chain.shift();
    assert(oldest !== undefined, 'a transaction is committed after it was captured');
    const { version, tree, transaction } = oldest;
    this.pinForCuts();
    this.#committed = version;
    if (this.#origin === undefined) this.store.changedPages += transaction.changedPages;
    this.#retireAll(tree.deadSlots, version.number);
    for (const node of tree.deadNodes) this.#retire(-node, version.number);
    return transaction;
  }

  /**
   * Discards every speculative (executed but uncommitted) transaction after leadership is lost, and
   * makes the open write transaction fail.
   * @param keptPages if the oldest transaction spans several log entries and some of them are
   * already committed, the number of pages in those entries. The remaining entries may still arrive
   * from the next leader, so these pages are kept as if they had come from another server (see
   * `applyPart`)
   */
  dropSpeculative(keptPages = 0): void {
    const chain = this.#chain;
    this.#chain = [];
    const kept = this.#takeOut(chain, keptPages);
    for (const { version } of chain) version.dropped = true;
    for (const { transaction, tree } of chain) {
      for (const slot of transaction.slots)
        if (!kept.has(slot)) this.#retire(slot, this.#nextVersion);
      for (const node of tree.bornNodes) this.#retire(-node, this.#nextVersion);
    }
    if (this.writer !== undefined) {
      this.writer.doomed = true;
      // Skip one change counter value. The aborted writer's SQLite connection may already have
      // cached pages under that value, and would wrongly reuse them if a real version got the same
      // one.
      this.#counter.next();
    }
    this.beginSchemaEpoch();
    this.#restamp();
    if (kept.size === 0) return;
    this.#arriving = this.#beginArrival();
    for (const [slot, page] of kept) this.#arriving.draft.put(page, slot);
  }

  /**
   * Detaches the first `count` changed pages from the oldest uncommitted transaction, so that they
   * survive when it is dropped. Returns a map from their slots to their page numbers. The caller
   * takes ownership of the slots.
   */
  #takeOut(
    [oldest, ...others]: readonly Speculative[],
    count: number,
  ): ReadonlyMap<number, number> {
    const taken = new Map<number, number>();
    if (oldest === undefined || count === 0) return taken;
    const { numbers, slots } = oldest.transaction;
    // If any of the versions being dropped is still pinned by a reader, it must keep its own pages,
    // so return copies of them instead.
    const isRead = [oldest, ...others].some(({ version }) => version.pinCount > 0);
    for (let at = 0; at < Math.min(count, slots.length); at++) {
      const slot = slots[at] ?? 0;
      const own = isRead ? this.#copied(this.store.memory.page(slot)) : slot;
      taken.set(own, numbers[at] ?? 0);
    }
    if (!isRead) this.#pages -= taken.size;
    return taken;
  }

  /**
   * Accepts one part (log entry) of a large transaction committed by another leader. The pages are
   * invisible until `applyParts` is called.
   */
  applyPart(pages: readonly CapturedPage[] | LeftPages): void {
    this.#arriving ??= this.#beginArrival();
    if ('numbers' in pages) this.#arriving.addFromLog(pages);
    else this.#arriving.copy(pages);
  }

  /**
   * Provides backpressure while a large transaction is being received. Returns a promise that
   * resolves once enough of its pages have been spilled to disk to accept more, or undefined if
   * there is no need to wait.
   */
  untilCapacity(): Promise<void> | undefined {
    return this.#arriving?.untilCapacity();
  }

  #beginArrival(): ArrivingTransaction {
    return new ArrivingTransaction(this.draft(), this.store.memory);
  }

  /** Applies the transaction once all its parts have arrived. */
  applyParts(): void {
    const arriving = this.#arriving;
    assert(arriving !== undefined && this.#chain.length === 0, 'parts come from another leader');
    this.#arriving = undefined;
    arriving.end();
    if (this.writer !== undefined) this.dropSpeculative();
    this.publishDraft(arriving.draft, arriving.draft.pageCount);
    this.commitOldest();
  }

  /** Discards a partly received transaction whose remaining parts will never arrive. */
  dropParts(): void {
    this.#arriving?.end();
    this.#arriving?.draft.discard();
    this.#arriving = undefined;
  }

  /**
   * Applies pages committed by another leader. There must be no speculative transactions. If page 1
   * is among the pages, its header determines the new size. Otherwise the database can only stay
   * the same size or grow. A lone page 1 with a size of 0 deletes the database.
   * @param pageCount the new size, if it is known
   */
  applyRemote(pages: readonly CapturedPage[], pageCount = this.#pageCountAfter(pages)): void {
    assert(this.#chain.length === 0, 'nothing is speculative while another server leads');
    if (this.writer !== undefined) this.dropSpeculative();
    if (isDeletion(pages)) this.beginSchemaEpoch();
    const latest = new Map<number, CapturedPage>();
    for (const page of pages) if (page.number <= pageCount) latest.set(page.number, page);
    const draft = this.draft();
    for (const page of latest.values()) draft.copy(page);
    this.publishDraft(draft, pageCount);
    this.commitOldest();
  }

  /** Pins the committed version for each `Cut` that still relies on its staying committed. */
  pinForCuts(): void {
    const { cuts } = this.store;
    if (cuts.size > 0 && this.#origin === undefined) for (const cut of cuts) cut.preserve(this);
  }

  /** Pins the committed version, for snapshots and dumps. */
  pinCommitted(): Image {
    return imageOf(this, this.#committed);
  }

  /**
   * Replaces the contents with an image, which consists of pages 1 to n in order, 4096 bytes each.
   * Speculative transactions are dropped, but pinned versions remain readable.
   * @param keptPages for restoring in parts: the number of pages that earlier parts have filled
   */
  restore(image: Iterable<Uint8Array>, keptPages = 0): void {
    this.dropParts();
    this.dropSpeculative();
    this.beginSchemaEpoch();
    const slots = new Map<number, number>();
    for (const content of image) slots.set(keptPages + slots.size + 1, this.#copied(content));
    assert(slots.size > 0, 'an image has at least one page');
    this.publish(slots, keptPages + slots.size);
    this.commitOldest();
  }

  /**
   * Frees the database's memory. From now on, any transactions that are still open fail with error
   * 10506 (leadership lost).
   */
  close(): void {
    if (this.#closed) return;
    this.dropParts();
    this.dropSpeculative();
    this.#closed = true;
    if (this.#origin === undefined) this.store.dataPages -= this.#head.pageCount;
    this.#committed.dropped = true;
    const { nodes } = this.store;
    const dead: number[] = [];
    walk(
      nodes,
      this.#committed,
      (node) => dead.push(-node),
      (slot) => dead.push(slot),
      (node) => this.#owns(-node),
    );
    for (const thing of dead) this.#retire(thing, this.#nextVersion);
    if (this.pinCount === 0) this.#origin?.release();
  }

  /** True once the database can no longer be read. */
  get closed(): boolean {
    return this.#closed;
  }

  /**
   * Gives the committed version a new change counter, although its contents are unchanged. This
   * invalidates the caches of any SQLite pagers that hold pages from dropped transactions.
   */
  #restamp(): void {
    const { number, pageCount } = this.#committed;
    const counter = this.#counter.next();
    this.#committed = new Version(number, this.#committed, pageCount, counter, this.#schemaEpoch);
    this.#setHead(this.#committed);
  }

  #setHead(version: Version): void {
    if (this.#origin === undefined)
      this.store.dataPages += version.pageCount - this.#head.pageCount;
    this.#head = version;
    version.schemaEdits = this.#schemaEdits;
  }

  #retireAll(things: readonly number[], death: number): void {
    // Freeing may take several turns, by when the origin may have reused what it had lent.
    const own = this.#origin === undefined ? things : things.filter((thing) => this.#owns(thing));
    this.store.freeing.add(own, (thing) => this.#retire(thing, death));
  }

  /** False for a page or node that a fork shares with its origin. */
  #owns(thing: number): boolean {
    return this.#origin === undefined || this.#birthOf(thing) > this.#origin.version.number;
  }

  #birthOf(thing: number): number {
    const { memory, nodes } = this.store;
    return thing > 0 ? memory.slots.birthOf(thing) : (nodes.births[-thing] ?? 0);
  }

  /**
   * Frees an object that no version from number `death` onward contains, or defers that if an older
   * pinned version still needs it. A positive `thing` is the slot of a page, and a negative one is
   * the negated number of a page map node.
   */
  #retire(thing: number, death: number): void {
    const { memory, nodes } = this.store;
    if (!this.#owns(thing)) return;
    const birth = this.#birthOf(thing);
    if (this.#pinned.keep(thing, { birth, death })) return;
    if (thing < 0) nodes.free(-thing);
    else {
      memory.free(thing);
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
    return pages.length === 1 ? 1 : highest;
  }

  #copied(content: Uint8Array): number {
    assert(content.length === pageBytes, 'a page is 4096 bytes');
    const { memory } = this.store;
    const slot = memory.take();
    copyBytes(content, memory.page(slot));
    return slot;
  }
}

/**
 * A transaction that has been executed but not yet committed by Raft, with the version that it
 * created and its changes to the page map.
 */
interface Speculative {
  readonly version: Version;
  readonly tree: TreeChange;
  readonly transaction: CapturedTransaction;
}
