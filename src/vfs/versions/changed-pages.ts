import type { PageStore } from '../page-store.ts';
import { entriesPerNode, type Tree } from './page-map.ts';

/** The parts of the store that hold pages and record which version created them. */
type PageNumbers = Pick<PageStore, 'memory' | 'nodes'>;

/**
 * A page that differs from an earlier version, and the buffer pool slot that holds its contents.
 * Slot 0 means that the page was never written.
 */
export interface ChangedSlot {
  readonly page: number;
  readonly slot: number;
}

/** Like `changedSlots`, but yields only the page numbers. */
export function* changedPages(
  { memory, nodes }: PageNumbers,
  version: Tree & { readonly pageCount: number },
  since: number,
): Generator<number> {
  for (const { page } of changedSlots({ memory, nodes }, version, since)) yield page;
}

/**
 * Yields the pages of `tree` that changed after version number `since` of the same database, in
 * page order. Subtrees of the page map that have not changed since then are skipped, so the cost
 * depends on how much has changed, not on the size of the database. The version that `tree` belongs
 * to must be pinned.
 */
export function* changedSlots(
  { memory, nodes }: PageNumbers,
  tree: Tree & { readonly pageCount: number },
  since: number,
): Generator<ChangedSlot> {
  function* visit(node: number, level: number, first: number): Generator<ChangedSlot> {
    if ((nodes.births[node] ?? 0) <= since) return;
    const span = entriesPerNode ** (level - 1);
    for (let index = 0; index < entriesPerNode; index++) {
      const page = first + index * span;
      if (page > tree.pageCount) return;
      const child = nodes.get(node, index);
      // A negative entry stands in for a whole leaf node. It means that the leaf's pages are in
      // consecutive slots starting at `-child`, all created by the same version.
      if (child < 0) yield* memory.slots.birthOf(-child) > since ? row(page, -child) : [];
      else if (level > 1 && child !== 0) yield* visit(child, level - 1, page);
      else if (level > 1) yield* holes(page, Math.min(page + span - 1, tree.pageCount));
      else if (page > 0 && (child === 0 || memory.slots.birthOf(child) > since))
        yield { page, slot: child };
    }
  }
  yield* visit(tree.root, tree.levels, 0);
}

/**
 * Returns whether `page` has changed after version number `since`. This is cheaper than
 * `changedPages`, because it only follows the path to that one page in the page map.
 */
export function hasChanged(
  { memory, nodes }: PageNumbers,
  tree: Tree & { readonly pageCount: number },
  since: number,
  page: number,
): boolean {
  if (page > tree.pageCount) return false;
  let node = tree.root;
  for (let span = entriesPerNode ** (tree.levels - 1); ; span /= entriesPerNode) {
    if ((nodes.births[node] ?? 0) <= since) return false;
    const child = nodes.get(node, Math.floor(page / span) % entriesPerNode);
    if (child === 0) return true;
    if (child < 0 || span === 1) return memory.slots.birthOf(Math.abs(child)) > since;
    node = child;
  }
}

function* row(page: number, slot: number): Generator<ChangedSlot> {
  for (let at = 0; at < entriesPerNode; at++) yield { page: page + at, slot: slot + at };
}

function* holes(first: number, last: number): Generator<ChangedSlot> {
  for (let page = Math.max(first, 1); page <= last; page++) yield { page, slot: 0 };
}
