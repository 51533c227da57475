/** `from` must have run before `to`. */
export interface Edge {
  readonly from: number;
  readonly to: number;
  readonly why: string;
}

/**
 * When each transaction began and ended. One that ended before another began must have run before
 * it.
 */
export type Times = ReadonlyMap<number, { readonly begunAt: number; readonly endedAt: number }>;

/**
 * Finds cycles of transactions in which each must have run before the next, which no serial order
 * can satisfy. It may not find all cycles, but finds at least one if any exists.
 */
export function cyclesOf(edges: readonly Edge[], times: Times): Edge[][] {
  const graph = new Graph(edges, times);
  return graph.components().map((nodes) => graph.cycleIn(nodes));
}

/**
 * The graph of which transactions must have run before which. An edge for every pair of
 * transactions that are ordered in real time would make it too large. Instead, each end time is a
 * separate node (a time node). A transaction points to its end time, each end time points to the
 * next one, and the last end time before a transaction's start points to that transaction.
 */
class Graph {
  readonly #edges = new Map<number, Edge[]>();

  constructor(edges: readonly Edge[], times: Times) {
    for (const edge of edges) this.#add(edge);
    this.#addTimes(times);
  }

  /**
   * Finds the strongly connected components with more than one node (Tarjan 1972), without
   * recursion.
   */
  components(): Set<number>[] {
    const found: Set<number>[] = [];
    const numbers = new Map<number, number>();
    const lowest = new Map<number, number>();
    const open: number[] = [];
    const isOpen = new Set<number>();
    const path: { node: number; next: number }[] = [];
    const enter = (node: number): void => {
      numbers.set(node, numbers.size);
      lowest.set(node, numbers.size - 1);
      open.push(node);
      isOpen.add(node);
      path.push({ node, next: 0 });
    };
    const lower = (node: number, to = 0): void => {
      lowest.set(node, Math.min(lowest.get(node) ?? 0, to));
    };
    for (const root of this.#edges.keys()) {
      if (!numbers.has(root)) enter(root);
      for (let step = path.at(-1); step !== undefined; step = path.at(-1)) {
        const { node } = step;
        const edge = this.#edges.get(node)?.[step.next++];
        if (edge !== undefined) {
          if (!numbers.has(edge.to)) enter(edge.to);
          else if (isOpen.has(edge.to)) lower(node, numbers.get(edge.to));
          continue;
        }
        path.pop();
        const before = path.at(-1);
        if (before !== undefined) lower(before.node, lowest.get(node));
        if (lowest.get(node) !== numbers.get(node)) continue;
        const component = new Set(open.splice(open.lastIndexOf(node)));
        for (const one of component) isOpen.delete(one);
        if (component.size > 1) found.push(component);
      }
    }
    return found;
  }

  /**
   * Finds a shortest cycle through one of the transactions in a strongly connected component. The
   * result omits the auxiliary nodes that stand for end times.
   */
  cycleIn(nodes: ReadonlySet<number>): Edge[] {
    const start = Math.max(...nodes);
    const cameBy = new Map<number, Edge>();
    const queue = [start];
    for (const node of queue) {
      for (const edge of this.#edges.get(node) ?? []) {
        if (!nodes.has(edge.to) || cameBy.has(edge.to)) continue;
        cameBy.set(edge.to, edge);
        queue.push(edge.to);
      }
    }
    const cycle: Edge[] = [];
    let node = start;
    do {
      const edge = cameBy.get(node) as Edge;
      cycle.unshift(edge);
      node = edge.from;
    } while (node !== start);
    return withoutTimes(cycle);
  }

  #add(edge: Edge): void {
    const known = this.#edges.get(edge.from);
    if (known === undefined) this.#edges.set(edge.from, [edge]);
    else known.push(edge);
  }

  /**
   * Adds an auxiliary node for each transaction's end time. These nodes have negative numbers,
   * starting with -1 for the earliest end time.
   */
  #addTimes(times: Times): void {
    const ends = [...times]
      .filter(([, { endedAt }]) => endedAt < Infinity)
      .sort(([, a], [, b]) => a.endedAt - b.endedAt);
    const why = 'it had ended before the other began';
    for (const [i, [at]] of ends.entries()) {
      this.#add({ from: at, to: -1 - i, why });
      if (i > 0) this.#add({ from: -i, to: -1 - i, why });
    }
    const begins = [...times].sort(([, a], [, b]) => a.begunAt - b.begunAt);
    let ended = 0;
    for (const [at, { begunAt }] of begins) {
      while ((ends[ended]?.[1].endedAt ?? Infinity) < begunAt) ended++;
      if (ended > 0) this.#add({ from: -ended, to: at, why });
    }
  }
}

/**
 * Merges the edges that pass through the auxiliary end-time nodes, so that the cycle consists only
 * of transactions.
 */
function withoutTimes(cycle: readonly Edge[]): Edge[] {
  const first = cycle.findIndex(({ from }) => from >= 0);
  const joined: Edge[] = [];
  for (const edge of [...cycle.slice(first), ...cycle.slice(0, first)]) {
    const last = joined.at(-1);
    if (last !== undefined && last.to < 0) joined[joined.length - 1] = { ...last, to: edge.to };
    else joined.push(edge);
  }
  return joined;
}
