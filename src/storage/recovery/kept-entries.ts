import { type ReleasedEntry, released } from '../../raft/released-entry.ts';
import type { Entry } from '../../raft/types.ts';
import { isPart, sqlStateFormat } from '../../vfs/checkpoint/sql-state-format.ts';
import { type EntryLocation, partAt } from '../log/entry-location.ts';

/** Controls how much of the log's payload is kept in memory at startup. */
export interface KeptData {
  /**
   * The maximum total size of the entry payloads kept in memory. If the log is larger, only the
   * newest entries keep theirs, so that startup needs no more memory than normal operation. If
   * undefined, all payloads are kept.
   */
  readonly memoryBytes?: number | undefined;
  /**
   * Whether the state machine can apply the parts of a large transaction while their pages stay in
   * the on-disk log.
   */
  readonly pagesStay?: boolean | undefined;
}

/** Collects the entries that a scan has read. */
export class KeptEntries {
  /** The newest entries, with their payloads. */
  entries: Entry[] = [];
  /**
   * The entries that precede `entries`, mostly without payloads. Two kinds keep their payloads:
   * - Configuration changes, because Raft needs them before it rereads anything from disk.
   * - Small entries that lie between the entries of a large transaction, memory permitting.
   *   Rereading them later would mean reading that transaction's pages as well.
   */
  older: (Entry | ReleasedEntry)[] = [];
  readonly #maxBytes: number;
  readonly #pagesStay: boolean;
  #bytes = 0;
  #olderBytes = 0;

  constructor({ memoryBytes = Number.POSITIVE_INFINITY, pagesStay = false }: KeptData = {}) {
    this.#maxBytes = memoryBytes;
    this.#pagesStay = pagesStay;
  }

  add(entry: Entry, location: EntryLocation): void {
    const part = this.#pagesStay ? partAt(entry, location) : undefined;
    if (part !== undefined) {
      this.addWithoutData(released(entry, sqlStateFormat, part));
      return;
    }
    this.entries.push(entry);
    this.#bytes += entry.data.length;
    if (this.#bytes <= this.#maxBytes * 1.25) return;
    // Evict in bulk, because removing the first element of a long array is slow.
    let count = 0;
    for (let bytes = this.#bytes; bytes > this.#maxBytes; count++) {
      bytes -= this.entries[count]?.data.length ?? bytes;
    }
    for (const entry of this.entries.splice(0, count)) this.#release(entry, false);
  }

  /**
   * Adds an entry whose payload stays on disk to `older`. Since `older` must precede `entries` in
   * log order, everything in `entries` is moved to `older` first.
   */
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

  /**
   * Moves an entry to `older`, normally dropping its payload.
   * @param mayKeep whether the payload may stay in memory if there is room for it
   */
  #release(entry: Entry, mayKeep: boolean): void {
    const { length } = entry.data;
    this.#bytes -= length;
    const keeps = mayKeep && !isPart(entry) && this.#olderBytes + length <= this.#maxBytes;
    if (keeps) this.#olderBytes += length;
    // Copy a payload that is kept, so that it does not keep the larger read buffer alive.
    const isWhole = keeps || entry.type === 'change';
    this.older.push(
      isWhole ? { ...entry, data: Buffer.from(entry.data) } : released(entry, sqlStateFormat),
    );
  }
}
