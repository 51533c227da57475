/**
 * An owner holds few places if it has less than this share of those that are still free. Since the
 * bound falls as the reserve fills, it takes dozens of greedy owners to use up a large one.
 */
const fewShare = 1 / 4;

/**
 * Counts the places under a limit by their owner, and keeps the last ones for owners that hold few.
 * Only newcomers are refused, and no place is ever taken away.
 */
export class FairLimit {
  readonly #limit: () => number;
  readonly #reserved: number | undefined;
  readonly #held = new Map<string, number>();
  #total = 0;

  /** @param reserved the number of reserved places, by default a tenth of the limit */
  constructor(limit: () => number, reserved?: number) {
    this.#limit = limit;
    this.#reserved = reserved;
  }

  get isFull(): boolean {
    return this.#total >= this.#limit();
  }

  heldBy(owner: string): number {
    return this.#held.get(owner) ?? 0;
  }

  /** Returns true if the free places, if any, are all reserved for other owners. */
  isReservedFrom(owner: string): boolean {
    const limit = this.#limit();
    const free = limit - this.#total;
    return free <= (this.#reserved ?? limit / 10) && this.heldBy(owner) >= free * fewShare;
  }

  add(owner: string): void {
    this.#held.set(owner, this.heldBy(owner) + 1);
    this.#total++;
  }

  remove(owner: string): void {
    const held = this.heldBy(owner) - 1;
    if (held === 0) this.#held.delete(owner);
    else this.#held.set(owner, held);
    this.#total--;
  }
}
