/** So many pages are freed at once: about a tenth of a millisecond. */
const pagesPerStep = 1024;

/** Pages that no version needs any more. Freeing those of a large transaction at once would keep all clients waiting. */
export class Freeing {
  #waiting: { readonly things: readonly number[]; next: number; free(thing: number): void }[] = [];

  /** Called when there is much to free: call `step` in this and later turns. Undefined: everything is freed at once. */
  onPending: (() => void) | undefined;

  /** There is more to free. */
  get pending(): boolean {
    return this.#waiting.length > 0;
  }

  /** Calls `free` for each thing: now for a few, in later steps for many. */
  add(things: readonly number[], free: (thing: number) => void): void {
    if (this.onPending === undefined || things.length <= pagesPerStep) {
      for (const thing of things) free(thing);
    } else {
      this.#waiting.push({ things, next: 0, free });
      this.onPending();
    }
  }

  /** Frees some. */
  step(): void {
    const [first] = this.#waiting;
    if (first === undefined) return;
    const { free, next, things } = first;
    first.next += pagesPerStep;
    for (let at = next; at < Math.min(first.next, things.length); at++) free(things[at] ?? 0);
    if (first.next >= things.length) this.#waiting.shift();
  }
}
