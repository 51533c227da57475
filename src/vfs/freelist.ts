// Free pages may keep deleted values in the page store (see `WriteTransaction.prepareCommit`).
// This file defines which of their bytes mean nothing to SQLite, and so are zeros for every reader.

import { pageBytes } from '../protocol/commands.ts';
import {
  firstTrunkOf,
  freePageCount,
  type TrunkPage,
  trunkBytesInUse,
  trunks,
} from './page-one.ts';

/** The pages of one version of a database. */
export interface ListedDatabase {
  readonly pageCount: number;
  /** Returns a page, or undefined if it is missing. The bytes need only last until the next call. */
  page(number: number): Uint8Array | undefined;
}

/** A trunk page and those after it. Versions share the end of the chain. */
interface Chain extends TrunkPage {
  readonly rest: Chain | undefined;
  /** The number of trunk and leaf pages in the chain. */
  readonly size: number;
}

const role = { inUse: 0, leaf: 1, trunk: 2 } as const;
const pagesPerChunk = 2048;

/** The role of each page, in chunks that versions share. All pages of a missing chunk are in use. */
type Chunks = readonly (Uint8Array | undefined)[];

/** Reading a trunk page costs about as much as examining one changed page for this many leaves. */
const leavesPerChange = 16;

/** The free pages of one version of a database. It never changes. */
export class Freelist {
  /** A corrupt freelist is treated as empty too, because it may list pages that are in use. */
  static readonly empty: Freelist = new Freelist(undefined, []);
  readonly #chain: Chain | undefined;
  readonly #chunks: Chunks;

  /** Reads every trunk page. */
  static of(database: ListedDatabase): Freelist {
    return Freelist.empty.after([], database);
  }

  private constructor(chain: Chain | undefined, chunks: Chunks) {
    this.#chain = chain;
    this.#chunks = chunks;
  }

  /**
   * Returns the freelist of a later version, for which it reads the trunk pages only up to the last
   * one that has changed. SQLite usually changes only the first.
   * @param changed the pages that have been written since, each once
   */
  after(changed: Iterable<number>, database: ListedDatabase): Freelist {
    const pageOne = database.page(1);
    const size = pageOne === undefined ? 0 : freePageCount(pageOne);
    if (pageOne === undefined || size === 0 || size >= database.pageCount) return Freelist.empty;
    let next = firstTrunkOf(pageOne);
    const unchanged = this.#unchangedEnd(changed);
    const read: TrunkPage[] = [];
    if (next !== unchanged?.number) {
      for (const trunk of trunks((number) => database.page(number))) {
        read.push(trunk);
        next = trunk.next;
        if (next === unchanged?.number) break;
      }
    }
    const kept = next === unchanged?.number ? unchanged : undefined;
    const chain = read.reduceRight<Chain | undefined>(
      (rest, trunk) => ({ ...trunk, rest, size: 1 + trunk.leaves.length + (rest?.size ?? 0) }),
      kept,
    );
    if (chain?.size !== size) return Freelist.empty;
    if (chain === this.#chain) return this;
    const chunks = replaceTrunks(this.#chunks, [...trunksOf(this.#chain, kept)], read, database);
    return chunks === undefined ? Freelist.empty : new Freelist(chain, chunks);
  }

  /** Returns true if the whole page is zeros for a reader, so that it need not be read. */
  isLeaf(number: number): boolean {
    return roleIn(this.#chunks, number) === role.leaf;
  }

  has(number: number): boolean {
    return roleIn(this.#chunks, number) !== role.inUse;
  }

  /** Zeroes the meaningless bytes in a copy of a page, which starts at `offset`. */
  blank(number: number, copy: Uint8Array, offset = 0): void {
    if (!this.has(number)) return;
    const used = this.isLeaf(number) ? 0 : trunkBytesInUse(copy.subarray(offset));
    copy.fill(0, offset + used, offset + pageBytes);
  }

  /** Yields the pages whose role differs in another freelist, in ascending order. */
  *differencesFrom(other: Freelist): Generator<number> {
    const count = other === this ? 0 : Math.max(this.#chunks.length, other.#chunks.length);
    for (let index = 0; index < count; index++) {
      const [own, theirs] = [this.#chunks[index], other.#chunks[index]];
      for (let at = 0; own !== theirs && at < pagesPerChunk; at++) {
        if ((own?.[at] ?? role.inUse) !== (theirs?.[at] ?? role.inUse))
          yield index * pagesPerChunk + at;
      }
    }
  }

  /** Yields the trunk pages, each with its leaves. */
  trunks(): Iterable<TrunkPage> {
    return trunksOf(this.#chain, undefined);
  }

  /** Returns the chain after the last changed trunk page, unless reading it again is cheaper. */
  #unchangedEnd(changed: Iterable<number>): Chain | undefined {
    let end = this.#chain;
    if (end === undefined) return undefined;
    let budget = end.size / leavesPerChange;
    const changedTrunks = new Set<number>();
    for (const number of changed) {
      if (--budget < 0) return undefined;
      if (roleIn(this.#chunks, number) === role.trunk) changedTrunks.add(number);
    }
    for (; end !== undefined && changedTrunks.size > 0; end = end.rest) {
      changedTrunks.delete(end.number);
    }
    return end;
  }
}

function* trunksOf(first: Chain | undefined, end: Chain | undefined): Generator<TrunkPage> {
  for (let trunk = first; trunk !== undefined && trunk !== end; trunk = trunk.rest) yield trunk;
}

function roleIn(chunks: Chunks, number: number): number {
  return chunks[Math.floor(number / pagesPerChunk)]?.[number % pagesPerChunk] ?? role.inUse;
}

/** Returns the new roles, or undefined if a page is listed twice or does not exist. */
function replaceTrunks(
  before: Chunks,
  removed: readonly TrunkPage[],
  added: readonly TrunkPage[],
  { pageCount }: ListedDatabase,
): Chunks | undefined {
  const chunks = before.slice();
  let isSound = true;
  const set = (number: number, value: number): void => {
    if (value !== role.inUse)
      isSound &&= number > 1 && number <= pageCount && roleIn(chunks, number) === role.inUse;
    if (!isSound) return;
    const index = Math.floor(number / pagesPerChunk);
    let chunk = chunks[index];
    if (chunk === before[index]) chunk = chunk?.slice();
    chunk ??= new Uint8Array(pagesPerChunk);
    chunk[number % pagesPerChunk] = value;
    chunks[index] = chunk;
  };
  // Leaves that stay in place are skipped, so that a small change copies few chunks.
  const setAll = (own: readonly TrunkPage[], others: readonly TrunkPage[], isFree: boolean) => {
    const leavesByTrunk = new Map(others.map(({ leaves, number }) => [number, leaves]));
    for (const { leaves, number } of own) {
      const staying = leavesByTrunk.get(number);
      set(number, isFree ? role.trunk : role.inUse);
      for (let at = 0; at < leaves.length; at++) {
        const leaf = leaves[at] as number;
        if (leaf !== staying?.[at]) set(leaf, isFree ? role.leaf : role.inUse);
      }
    }
  };
  setAll(removed, added, false);
  setAll(added, removed, true);
  return isSound ? chunks : undefined;
}
