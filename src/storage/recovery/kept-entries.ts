import { isPart } from '../../pages/sql-state-format.ts';
import { type ReleasedEntry, released } from '../../raft/released-entry.ts';
import type { Entry } from '../../raft/types.ts';
import { type EntryPlace, partAt } from '../log/entry-place.ts';

/** How much data of the log a start keeps. */
export interface KeptData {
  /** Of a long log only the newest entries keep their data: so a start needs no more memory than a server that runs. Undefined: all keep it. */
  readonly memoryBytes?: number | undefined;
  /** The state machine can take parts of transactions whose pages stay in the log. */
  readonly pagesStay?: boolean | undefined;
}

/** The entries that a scan has read. */
export class KeptEntries {
  /** Entries with their data. */
  entries: Entry[] = [];
  /**
   * The entries before them. Changes of the configuration are whole: a server needs them before it reads the log again. So are small entries
   * between the parts of large transactions, as far as there is memory: who reads them again reads the pages of the parts, too.
   */
  older: (Entry | ReleasedEntry)[] = [];
  readonly #mostBytes: number;
  readonly #pagesStay: boolean;
  #bytes = 0;
  #olderBytes = 0;

  constructor({ memoryBytes = Number.POSITIVE_INFINITY, pagesStay = false }: KeptData = {}) {
    this.#mostBytes = memoryBytes;
    this.#pagesStay = pagesStay;
  }

  add(entry: Entry, place: EntryPlace): void {
    const part = this.#pagesStay ? partAt(entry, place) : undefined;
    if (part !== undefined) {
      this.addWithoutData(released(entry, true, part));
      return;
    }
    this.entries.push(entry);
    this.#bytes += entry.data.length;
    if (this.#bytes <= this.#mostBytes * 1.25) return;
    // Now and then many at once, because removing the first entry of a long list takes time.
    let count = 0;
    for (let bytes = this.#bytes; bytes > this.#mostBytes; count++) {
      bytes -= this.entries[count]?.data.length ?? bytes;
    }
    for (const entry of this.entries.splice(0, count)) this.#release(entry, false);
  }

  /** Adds an entry whose data stays on the disk. Then all entries before it are `older`, too. */
  addWithoutData(entry: Entry | ReleasedEntry): void {
    for (const before of this.entries.splice(0)) this.#release(before, this.#pagesStay);
    const isTaken = this.#pagesStay || entry.data !== undefined;
    this.older.push(isTaken ? entry : { ...entry, stub: undefined });
  }

  clear(): void {
    this.entries = [];
    this.older = [];
    this.#bytes = 0;
    this.#olderBytes = 0;
  }

  /** @param mayKeep the data may stay in memory */
  #release(entry: Entry, mayKeep: boolean): void {
    const { length } = entry.data;
    this.#bytes -= length;
    const keeps = mayKeep && !isPart(entry) && this.#olderBytes + length <= this.#mostBytes;
    if (keeps) this.#olderBytes += length;
    // The data points into a larger piece of memory, which has to become free.
    const isWhole = keeps || entry.type === 'change';
    this.older.push(
      isWhole ? { ...entry, data: Buffer.from(entry.data) } : released(entry, isPart(entry)),
    );
  }
}
