import { assert } from '../../base/assert.ts';

/*
 * The page map of a database is a tree of nodes that leads from a page's number to its slot in the buffer pool. A node has 256
 * entries of 32 bits; an entry of the lowest level is a slot, of the others a node; 0 is nothing. A version of the database is
 * the root of such a tree. A new version copies the nodes on the way to the pages that it changes, and shares all others. So a
 * version never changes, and any thread can read it without a lock.
 *
 * A negative entry stands for a node of the lowest level whose slots follow each other. The entry is minus the first slot. After a start nearly
 * all pages have such slots, so the tree is small, and it is made quickly.
 */

const entryBits = 8;
export const entriesPerNode = 2 ** entryBits;
const entryMask = entriesPerNode - 1;
/** The entries of a tree, by the number of its levels. */
const capacities = [0, 1, 2, 3, 4].map((levels) => entriesPerNode ** levels);

const nodeBits = 10;
/** Nodes of one block: 1 MiB. */
const nodesPerBlock = 2 ** nodeBits;
const nodeMask = nodesPerBlock - 1;

/** Blocks of nodes, as all threads see them. */
export type NodeBlocks = readonly Int32Array[];

/** Where a version's tree begins. */
export interface Tree {
  readonly root: number;
  readonly levels: number;
}

/** The slot of a page, counted from 1. 0: the page was never written. `page` must lie within the size of the version. */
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

/** The nodes of all databases, in shared memory. Only the main thread changes them. */
export class PageNodes {
  /** For `slotOf`. Another thread gets the memory of each block. */
  readonly blocks: Int32Array[] = [];
  /** The version of its database with which each node came. */
  readonly births: number[] = [];
  readonly #free: number[] = [];
  /** Node 0 stands for nothing. */
  #next = 1;

  /** An empty node. */
  take(version: number): number {
    const wasUsed = this.#free.length > 0;
    const node = this.#take(version);
    const start = (node & nodeMask) << entryBits;
    if (wasUsed) this.#block(node).fill(0, start, start + entriesPerNode);
    return node;
  }

  /** A copy of a node. */
  copy(node: number, version: number): number {
    const copy = this.#take(version);
    const from = (node & nodeMask) << entryBits;
    const to = (copy & nodeMask) << entryBits;
    const source = this.#block(node);
    const target = this.#block(copy);
    if (source === target) target.copyWithin(to, from, from + entriesPerNode);
    else target.set(source.subarray(from, from + entriesPerNode), to);
    return copy;
  }

  /** Takes a node back. No version may name it any more. */
  give(node: number): void {
    this.#free.push(node);
  }

  get(node: number, index: number): number {
    return entry(this.blocks, node, index);
  }

  set(node: number, index: number, value: number): void {
    this.#block(node)[((node & nodeMask) << entryBits) | index] = value;
  }

  /** Gives `count` entries from `index` on the values from `first` on. */
  setRow(node: number, index: number, first: number, count: number): void {
    const block = this.#block(node);
    const start = ((node & nodeMask) << entryBits) | index;
    for (let i = 0; i < count; i++) block[start + i] = first + i;
  }

  #take(version: number): number {
    const node = this.#free.pop() ?? this.#next++;
    if (node >>> nodeBits >= this.blocks.length) {
      const memory = new SharedArrayBuffer(nodesPerBlock * entriesPerNode * 4);
      this.blocks.push(new Int32Array(memory));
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

/** Makes the tree of a new version out of the tree of the version before. */
export class TreeChange implements Tree {
  root: number;
  levels: number;
  /** Nodes that the new version has made. */
  readonly bornNodes: number[] = [];
  /** What the version before had, and the new one has not. */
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

  /** Makes the tree high enough for this many pages. */
  growTo(pageCount: number): void {
    while (pageCount >= (capacities[this.levels] ?? Number.POSITIVE_INFINITY)) {
      const top = this.#take();
      this.#nodes.set(top, 0, this.root);
      this.root = top;
      this.levels++;
    }
  }

  /** Gives a page this slot. 0: the page lies beyond the new end. */
  put(page: number, slot: number): void {
    const leaf = this.#leafOf(page);
    const index = page & entryMask;
    const before = this.#nodes.get(leaf, index);
    if (before !== 0) this.deadSlots.push(before);
    this.#nodes.set(leaf, index, slot);
  }

  /** The same for `count` pages that follow each other, and as many slots. */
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

  /** Gives `count` pages from `page` on the slots from `slot` on. These pages had no slots before. */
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

  /** The same as long as the pages would fill new nodes of the lowest level. Returns how many pages have got their slots. */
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

  /** The node of the lowest level with this page, as one that this version has made. */
  #leafOf(page: number): number {
    return this.#nodeOf(page, 0);
  }

  /** The same for the level whose entries stand for 2 ** `lastShift` pages. */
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

  /** The node itself if this version made it, else a copy. */
  #own(node: number): number {
    if (this.#nodes.births[node] === this.#version) return node;
    const copy = this.#nodes.copy(node, this.#version);
    this.bornNodes.push(copy);
    this.deadNodes.push(node);
    return copy;
  }
}

/** Calls `onNode` and `onSlot` for everything that a tree consists of. */
export function walk(
  nodes: PageNodes,
  tree: Tree,
  onNode: (node: number) => void,
  onSlot: (slot: number) => void,
): void {
  const visit = (node: number, level: number): void => {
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
