/** An acknowledged write, with times from `performance.now()`. */
export interface Acknowledged {
  readonly value: number;
  readonly begunAt: number;
  readonly endedAt: number;
}

/**
 * A workload's writes and their outcomes, in order of completion. `Load` and `GoLoad` fill it in.
 */
export class Acknowledgements {
  readonly acknowledged: Acknowledged[] = [];
  /** The writes that failed, which may or may not have been executed. */
  readonly failed: { readonly value: number; readonly error: Error }[] = [];

  /**
   * Waits for the first acknowledged write that began after this call or, if `which` is 'ends',
   * that was acknowledged after it.
   */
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

  /** Returns the longest gap between acknowledgements from `from` to `to`. */
  longestPauseMs(from: number, to = performance.now()): number {
    const ends = this.acknowledged.map(({ endedAt }) => endedAt);
    const within = [from, ...ends.filter((at) => at >= from && at <= to), to].sort((a, b) => a - b);
    let longest = 0;
    for (const [i, at] of within.entries()) longest = Math.max(longest, at - (within[i - 1] ?? at));
    return Math.round(longest);
  }

  /**
   * Compares the table's rows with the writes. `lost` lists acknowledged rows that are missing,
   * `doubled` lists duplicates, and `invented` lists rows that were never written.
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

/** The result of `compare` when every acknowledged row is present exactly once. */
export const allWell = { lost: [], doubled: [], invented: [] };
