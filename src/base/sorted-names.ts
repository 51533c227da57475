/** A chunk is split at this length, which bounds the cost of an insertion. */
const maxChunkLength = 512;

/** A set of strings in the order of their code units, which can be read from any point. */
export class SortedNames {
  /** No chunk is empty. */
  readonly #chunks: string[][] = [];

  /** @param name must not be in the set */
  add(name: string): void {
    const at = Math.min(this.#chunkOf(name), this.#chunks.length - 1);
    const chunk = this.#chunks[at];
    if (chunk === undefined) return void this.#chunks.push([name]);
    chunk.splice(positionIn(chunk, name), 0, name);
    if (chunk.length < maxChunkLength) return;
    const half = maxChunkLength / 2;
    this.#chunks.splice(at, 1, chunk.slice(0, half), chunk.slice(half));
  }

  /** @param name must be in the set */
  delete(name: string): void {
    const at = this.#chunkOf(name);
    const chunk = this.#chunks[at] ?? [];
    chunk.splice(positionIn(chunk, name), 1);
    if (chunk.length === 0) this.#chunks.splice(at, 1);
  }

  /**
   * Yields the names that are not below `first`. The set may change meanwhile: a name that stays in
   * it is yielded exactly once, and one that is added or deleted at most once.
   */
  *from(first: string): Generator<string, void> {
    for (let next = first; ; ) {
      const chunk = this.#chunks[this.#chunkOf(next)];
      if (chunk === undefined) return;
      const names = chunk.slice(positionIn(chunk, next));
      yield* names;
      next = successorOf(names.at(-1) as string);
    }
  }

  #chunkOf(name: string): number {
    return countWhile(this.#chunks, (chunk) => (chunk.at(-1) as string) < name);
  }
}

/** Returns the lowest string that is above `name`. */
export function successorOf(name: string): string {
  return `${name}\0`;
}

function positionIn(names: readonly string[], name: string): number {
  return countWhile(names, (other) => other < name);
}

/** A binary search for the length of the leading part of `items` that passes the test. */
function countWhile<Item>(items: readonly Item[], test: (item: Item) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (test(items[middle] as Item)) low = middle + 1;
    else high = middle;
  }
  return low;
}
