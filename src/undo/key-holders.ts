import { LRUCache } from 'lru-cache';
import type { RowFile } from './row-file.ts';
import { RowMap } from './row-map.ts';

/** A period in which one row had a key: in the versions after the commits `from` to `to`. */
export interface HoldingPeriod {
  /** The identity of the row. */
  readonly row: string;
  readonly from: number;
  readonly to: number;
}

/** A commit's effect on a key. `previous` is the number of the key's previous record, or -1. */
type Handover = [commit: number, previous: number, leftBy: string | null, takenBy: string | null];

const maxCachedKeys = 1000;

/** Records which rows have had each value of a unique key. */
export class KeyHolders {
  /** True once a row has taken a key that a row has had before. */
  hasReuse = false;
  readonly #handovers: RowMap;
  readonly #cache = new LRUCache<string, HoldingPeriod[]>({ max: maxCachedKeys });

  constructor(file: RowFile) {
    this.#handovers = new RowMap(file);
  }

  /** Returns whether any row has taken or left this key. */
  has(key: string): boolean {
    return this.#handovers.find(key) !== undefined;
  }

  /** Within a commit, the order does not matter, so rows can swap their keys. */
  record(key: string, commit: number, row: string, event: 'leaves' | 'takes'): void {
    const number = this.#handovers.find(key);
    const last = number === undefined ? undefined : (this.#handovers.at(number) as Handover);
    const handover: Handover = last?.[0] === commit ? last : [commit, number ?? -1, null, null];
    handover[event === 'leaves' ? 2 : 3] = row;
    this.#handovers.put(key, handover, handover === last ? number : undefined);
    this.#cache.delete(key);
    this.hasReuse ||= last !== undefined && handover[3] !== null;
  }

  /** Lists the periods, newest first. There are none if no row has taken or left the key. */
  periodsOf(key: string): readonly HoldingPeriod[] {
    let periods = this.#cache.get(key);
    if (periods !== undefined) return periods;
    periods = [];
    let to = Number.POSITIVE_INFINITY;
    for (let number = this.#handovers.find(key) ?? -1; number >= 0; ) {
      const [commit, previous, leftBy, takenBy] = this.#handovers.at(number) as Handover;
      if (takenBy !== null) periods.push({ row: takenBy, from: commit, to });
      [number, to] = [previous, commit - 1];
      if (previous < 0 && leftBy !== null) periods.push({ row: leftBy, from: 0, to });
    }
    this.#cache.set(key, periods);
    return periods;
  }

  /** Lists the rows that had the key after any of these commits. */
  rowsBetween(key: string, from: number, to = from): string[] {
    return this.periodsOf(key)
      .filter((period) => period.from <= to && from <= period.to)
      .map(({ row }) => row);
  }
}
