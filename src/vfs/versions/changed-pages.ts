import type { PageStore } from '../page-store.ts';
import { entriesPerNode, type Tree } from './page-map.ts';

/** Where pages and their births are. */
type PageNumbers = Pick<PageStore, 'memory' | 'nodes'>;

/** A page that a version has, and an earlier version had not. Slot 0: the page was never written. */
export interface ChangedSlot {
  readonly page: number;
  readonly slot: number;
}

/** The numbers of these pages: see `changedSlots`. */
export function* changedPages(
  { memory, nodes }: PageNumbers,
  version: Tree & { readonly pageCount: number },
  since: number,
): Generator<number> {
  for (const { page } of changedSlots({ memory, nodes }, version, since)) yield page;
}

/**
 * The pages that have changed after version `since` of the same database, in order. Parts of the tree that are older are not
 * looked at: the time depends on how much has changed, not on the size of the database. The version must be pinned.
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
      // The slots of a negative entry have all come with the same version.
      if (child < 0) yield* memory.slots.birthOf(-child) > since ? row(page, -child) : [];
      else if (level > 1 && child !== 0) yield* visit(child, level - 1, page);
      else if (level > 1) yield* holes(page, Math.min(page + span - 1, tree.pageCount));
      else if (page > 0 && (child === 0 || memory.slots.birthOf(child) > since))
        yield { page, slot: child };
    }
  }
  yield* visit(tree.root, tree.levels, 0);
}

/** Whether `changedPages` would have this page. Looks only at the way to it. */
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
