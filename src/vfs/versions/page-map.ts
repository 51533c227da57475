import { assert } from '../../base/assert.ts';
import { copyBytes } from '../../base/copy-bytes.ts';

/*
 * A database's page map is a copy-on-write radix tree from page numbers to slots in the buffer
 * pool. Each node has 256 entries of 32 bits, which are slots in a leaf and nodes elsewhere, with 0
 * meaning "none". A version of the database is the root of such a tree. A new version copies the
 * nodes on the paths to the pages that it changes, and shares all others. Versions are therefore
 * immutable, and any thread can read them without locking.
 *
 * A negative entry replaces a leaf whose slots are consecutive, and is the negated first slot.
 * After startup nearly all pages have consecutive slots, which makes the tree small and quick to
 * build.
 */

const entryBits = 8;
export const entriesPerNode = 2 ** entryBits;
const entryMask = entriesPerNode - 1;
const nodeBytes = entriesPerNode * Int32Array.BYTES_PER_ELEMENT;
/** The number of pages that a page map can address, indexed by the number of levels in its tree. */
const capacities = [0, 1, 2, 3, 4].map((levels) => entriesPerNode ** levels);

const nodeBits = 10;
/**
 * Page map nodes are allocated in blocks of shared memory. This is the number of nodes per block,
 * which makes a block 1 MiB.
 */
const nodesPerBlock = 2 ** nodeBits;
const nodeMask = nodesPerBlock - 1;

/** The blocks of memory that hold the page map nodes. They are shared by all threads. */
export type NodeBlocks = readonly Int32Array[];

/**
 * A page map, which is the radix tree that maps one database version's page numbers to buffer pool
 * slots. It is identified by its root node and its height.
 */
export interface Tree {
  readonly root: number;
  readonly levels: number;
}

/**
 * Returns the slot of a page, or 0 if it was never written. `page` starts at 1, and must be within
 * the size of the version.
 */
export function slotOf(blocks: NodeBlocks, { root, levels }: Tree, page: number): number {
  let node = root;
  for (let shift = (levels - 1) * entryBits; shift > 0; shift -= entryBits) {
    node = entry(blocks, node, (page >>> shift) & entryMask);
    if (node <= 0) return node === 0 ? 0 : (page & entryMask) - node;
  }
  return entry(blocks, node, page & entryMask);
}

function entry(blocks: NodeBlocks, node: number, index: number): number {
  return blocks[node >>> nodeBits]?.[((node & nodeMask) << entryBits) | index] ?? 0;
}

/** The page map nodes of all databases, in shared memory. Only the main thread modifies them. */
export class PageNodes {
  /** The blocks to pass to `slotOf`. Other threads are sent the memory of each one. */
  readonly blocks: Int32Array[] = [];
  /** The database version that created each node. */
  readonly births: number[] = [];
  readonly #blockBytes: Uint8Array[] = [];
  readonly #free: number[] = [];
  /**
   * The lowest node number that has never been allocated. It starts at 1, because node 0 is
   * reserved to mean "none".
   */
  #next = 1;

  /** Allocates an empty node. */
  take(version: number): number {
    const wasUsed = this.#free.length > 0;
    const node = this.#take(version);
    const start = (node & nodeMask) << entryBits;
    if (wasUsed) this.#block(node).fill(0, start, start + entriesPerNode);
    return node;
  }

  /** Allocates a copy of a node. */
  copy(node: number, version: number): number {
    const copy = this.#take(version);
    const source = this.#blockBytes[node >>> nodeBits];
    const target = this.#blockBytes[copy >>> nodeBits];
    assert(source !== undefined && target !== undefined, 'a node that was taken has a block');
    const from = (node & nodeMask) * nodeBytes;
    copyBytes(source, target, (copy & nodeMask) * nodeBytes, from, from + nodeBytes);
    return copy;
  }

  /** Frees a node. No version may still refer to it. */
  free(node: number): void {
    this.#free.push(node);
  }

  get(node: number, index: number): number {
    return entry(this.blocks, node, index);
  }

  set(node: number, index: number, value: number): void {
    this.#block(node)[((node & nodeMask) << entryBits) | index] = value;
  }

  /** Sets `count` entries starting at `index` to consecutive values starting at `first`. */
  setRow(node: number, index: number, first: number, count: number): void {
    const block = this.#block(node);
    const start = ((node & nodeMask) << entryBits) | index;
    for (let i = 0; i < count; i++) block[start + i] = first + i;
  }

  #take(version: number): number {
    const node = this.#free.pop() ?? this.#next++;
    if (node >>> nodeBits >= this.blocks.length) {
      const memory = new SharedArrayBuffer(nodesPerBlock * nodeBytes);
      this.blocks.push(new Int32Array(memory));
      this.#blockBytes.push(new Uint8Array(memory));
    }
    this.births[node] = version;
    return node;
  }

  #block(node: number): Int32Array {
    const block = this.blocks[node >>> nodeBits];
    assert(block !== undefined, 'a node that was taken has a block');
    return block;
  }
}

/**
 * Builds the page map tree of a new database version from the previous version's tree, by
 * copy-on-write.
 */
export class TreeChange implements Tree {
  root: number;
  levels: number;
  /** The nodes created by the new version. */
  readonly bornNodes: number[] = [];
  /** The nodes and slots of the previous version that the new one no longer uses. */
  readonly deadNodes: number[] = [];
  readonly deadSlots: number[] = [];
  readonly #nodes: PageNodes;
  readonly #version: number;

  constructor(nodes: PageNodes, before: Tree, version: number) {
    this.#nodes = nodes;
    this.#version = version;
    this.root = before.root;
    this.levels = before.levels;
  }

  /** Adds levels until the tree can hold this many pages. */
  growTo(pageCount: number): void {
    while (pageCount >= (capacities[this.levels] ?? Number.POSITIVE_INFINITY)) {
      const top = this.#take();
      this.#nodes.set(top, 0, this.root);
      this.root = top;
      this.levels++;
    }
  }

  /**
   * Maps a page to a slot. Pass slot 0 to unmap a page, which is done for pages past the new end of
   * a database that has shrunk.
   */
  put(page: number, slot: number): void {
    const leaf = this.#leafOf(page);
    const index = page & entryMask;
    const before = this.#nodes.get(leaf, index);
    if (before !== 0) this.deadSlots.push(before);
    this.#nodes.set(leaf, index, slot);
  }

  /** Like `put`, but maps `count` consecutive pages to consecutive slots. */
  putEach(page: number, slot: number, count: number): void {
    for (let at = 0; at < count; ) {
      const leaf = this.#leafOf(page + at);
      const end = Math.min(count, at + entriesPerNode - ((page + at) & entryMask));
      for (; at < end; at++) {
        const index = (page + at) & entryMask;
        const before = this.#nodes.get(leaf, index);
        if (before !== 0) this.deadSlots.push(before);
        this.#nodes.set(leaf, index, slot + at);
      }
    }
  }

  /**
   * Maps `count` consecutive pages to consecutive slots. The pages must not have had slots before.
   */
  putRow(page: number, slot: number, count: number): void {
    for (let at = 0; at < count; ) {
      at += this.#putWithoutLeaves(page + at, slot + at, count - at);
      const end = Math.min(count, at + entriesPerNode - ((page + at) & entryMask));
      if (at < count) {
        this.#nodes.setRow(this.#leafOf(page + at), (page + at) & entryMask, slot + at, end - at);
      }
      at = end;
    }
  }

  /**
   * The fast path of `putRow`. A run of pages that would fill a whole leaf is represented by a
   * single negative entry in the parent node, so no leaf is allocated. Returns the number of pages
   * mapped.
   */
  #putWithoutLeaves(page: number, slot: number, count: number): number {
    if ((page & entryMask) !== 0) return 0;
    let parent = 0;
    let at = 0;
    for (; at + entriesPerNode <= count; at += entriesPerNode) {
      const index = ((page + at) >>> entryBits) & entryMask;
      if (parent === 0 || index === 0) parent = this.#nodeOf(page + at, entryBits);
      if (this.#nodes.get(parent, index) !== 0) break;
      this.#nodes.set(parent, index, -(slot + at));
    }
    return at;
  }

  /** Returns the leaf for a page, copying the path to it so that this version owns it. */
  #leafOf(page: number): number {
    return this.#nodeOf(page, 0);
  }

  /**
   * Returns the node on the path to `page` in which each entry covers 2 ** `lastShift` pages, so a
   * `lastShift` of 0 selects the leaf. Nodes along the path are copied as needed, so that this
   * version may modify them.
   */
  #nodeOf(page: number, lastShift: number): number {
    const nodes = this.#nodes;
    let node = this.#own(this.root);
    this.root = node;
    for (let shift = (this.levels - 1) * entryBits; shift > lastShift; shift -= entryBits) {
      const index = (page >>> shift) & entryMask;
      const below = nodes.get(node, index);
      const own = below > 0 ? this.#own(below) : this.#take();
      if (below < 0) nodes.setRow(own, 0, -below, entriesPerNode);
      if (own !== below) nodes.set(node, index, own);
      node = own;
    }
    return node;
  }

  #take(): number {
    const node = this.#nodes.take(this.#version);
    this.bornNodes.push(node);
    return node;
  }

  /** Returns the node itself if this version created it, and a copy otherwise. */
  #own(node: number): number {
    if (this.#nodes.births[node] === this.#version) return node;
    const copy = this.#nodes.copy(node, this.#version);
    this.bornNodes.push(copy);
    this.deadNodes.push(node);
    return copy;
  }
}

/** Calls `onNode` for every node and `onSlot` for every slot in the subtrees that `enters` accepts. */
export function walk(
  nodes: PageNodes,
  tree: Tree,
  onNode: (node: number) => void,
  onSlot: (slot: number) => void,
  enters: (node: number) => boolean,
): void {
  const visit = (node: number, level: number): void => {
    if (!enters(node)) return;
    onNode(node);
    for (let index = 0; index < entriesPerNode; index++) {
      const child = nodes.get(node, index);
      if (child === 0) continue;
      if (child < 0) for (let at = 0; at < entriesPerNode; at++) onSlot(at - child);
      else if (level > 1) visit(child, level - 1);
      else onSlot(child);
    }
  };
  visit(tree.root, tree.levels);
}
