/** The number of pages freed per step, which takes about a tenth of a millisecond. */
const pagesPerStep = 1024;

/**
 * Incrementally frees pages that no version needs anymore. Freeing all pages of a large transaction
 * at once would stall every client.
 */
export class Freeing {
  #waiting: { readonly things: readonly number[]; next: number; free(thing: number): void }[] = [];

  /**
   * Called when pages have been queued for freeing. The callback must arrange for `step` to be
   * called until `pending` is false. If undefined, everything is freed immediately instead of being
   * queued.
   */
  onPending: (() => void) | undefined;

  /** True if there is more to free. */
  get pending(): boolean {
    return this.#waiting.length > 0;
  }

  /**
   * Calls `free` for each item, immediately if there are few and in later steps if there are many.
   */
  add(things: readonly number[], free: (thing: number) => void): void {
    if (this.onPending === undefined || things.length <= pagesPerStep) {
      for (const thing of things) free(thing);
    } else {
      this.#waiting.push({ things, next: 0, free });
      this.onPending();
    }
  }

  /** Frees the next batch. */
  step(): void {
    const [first] = this.#waiting;
    if (first === undefined) return;
    const { free, next, things } = first;
    first.next += pagesPerStep;
    for (let at = next; at < Math.min(first.next, things.length); at++) free(things[at] ?? 0);
    if (first.next >= things.length) this.#waiting.shift();
  }
}
