/** A write that was acknowledged. The times are those of `performance.now()`. */
export interface Acknowledged {
  readonly value: number;
  readonly begunAt: number;
  readonly endedAt: number;
}

/** The writes of a load and their outcomes, in the order of the answers. `Load` and `GoLoad` fill it. */
export class Acknowledgements {
  readonly acknowledged: Acknowledged[] = [];
  /** Writes that ended with an error. They may have been executed or not. */
  readonly failed: { readonly value: number; readonly error: Error }[] = [];

  /** Waits for the first acknowledged write that begins, or ends, from now on. */
  async next(which: 'ends' | 'begins' = 'begins'): Promise<Acknowledged> {
    const from = performance.now();
    for (;;) {
      const newest = this.acknowledged.at(-1);
      if (newest !== undefined && newest.endedAt >= from) {
        const found = this.acknowledged.find(
          ({ begunAt, endedAt }) => (which === 'begins' ? begunAt : endedAt) >= from,
        );
        if (found !== undefined) return found;
      }
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
  }

  /** Waits until `count` more writes are acknowledged. */
  async more(count: number): Promise<void> {
    const wanted = this.acknowledged.length + count;
    while (this.acknowledged.length < wanted) await new Promise((go) => setTimeout(go, 1));
  }

  /** The longest time without an acknowledgement between `from` and `to`. */
  longestPauseMs(from: number, to = performance.now()): number {
    const ends = this.acknowledged.map(({ endedAt }) => endedAt);
    const within = [from, ...ends.filter((at) => at >= from && at <= to), to].sort((a, b) => a - b);
    let longest = 0;
    for (const [i, at] of within.entries()) longest = Math.max(longest, at - (within[i - 1] ?? at));
    return Math.round(longest);
  }

  /**
   * Compares the rows of the table with the writes. `lost`: acknowledged rows that are missing. `doubled`: rows that are there
   * twice. `invented`: rows that no writer wrote.
   */
  compare(rows: readonly number[]): { lost: number[]; doubled: number[]; invented: number[] } {
    const counts = new Map<number, number>();
    for (const value of rows) counts.set(value, (counts.get(value) ?? 0) + 1);
    const known = new Set([...this.acknowledged, ...this.failed].map(({ value }) => value));
    return {
      lost: this.acknowledged.map(({ value }) => value).filter((value) => !counts.has(value)),
      doubled: [...counts].filter(([, count]) => count > 1).map(([value]) => value),
      invented: [...counts.keys()].filter((value) => !known.has(value)),
    };
  }
}

/** The result of `compare` when every acknowledged row is there once. */
export const allWell = { lost: [], doubled: [], invented: [] };
