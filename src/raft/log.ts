import { assert } from '../base/assert.ts';
import { decodeConfiguration } from '../protocol/configuration.ts';
import { type ReleasedEntry, type RestInLog, released, sizeOf } from './released-entry.ts';
import { plainFormat, type StateFormat } from './state-format.ts';
import type { Configuration, Entry, EntryName, Index, SnapshotMeta, Term } from './types.ts';

/**
 * A configuration and the index of its entry. The index is 0 if the log has no configuration yet.
 */
export interface ConfigurationAt {
  readonly index: Index;
  readonly configuration: Configuration;
}

/**
 * An entry whose data holds only the beginning of its command, while the rest stays on disk. See
 * `Log.stubAt`.
 */
export interface StubEntry {
  readonly entry: Entry;
  readonly rest: RestInLog;
  /** The size of the full payload. */
  readonly sizeBytes: number;
}

const zero = 0 as Index;
/** The maximum length of `Log.termStarts`. */
export const maxTermStarts = 64;
const nothing: ConfigurationAt = { index: zero, configuration: { servers: [] } };

/**
 * Raft's view of the log: every entry after the latest snapshot, plus some before it. The payloads
 * of the oldest entries may have been evicted from memory (see `release`). The log also tracks
 * which entries are durable and which configuration is in effect. That is always the latest one,
 * committed or not (Raft paper, section 6: "a server always uses the latest configuration in its
 * log").
 */
export class Log {
  readonly #format: StateFormat;
  #entries: (Entry | ReleasedEntry)[] = [];
  /** The index of `#entries[0]`, or of the next entry to be appended if `#entries` is empty. */
  #firstIndex = 1;
  #snapshot: SnapshotMeta | undefined;
  #configurations: ConfigurationAt[] = [nothing];
  #termStarts: EntryName[] = [];
  /**
   * The index and term of the entry just before the start of the log. This is only set if that
   * entry is the last one that a lagging follower has, because the next AppendEntries to that
   * follower must include it as `prevIndex` and `prevTerm`.
   */
  #needed: EntryName | undefined;
  #durableIndex = zero;
  /** The writes in flight. When one completes, all entries up to its `lastIndex` are durable. */
  readonly #writes: { write: number; lastIndex: Index }[] = [];
  #bytesSinceSnapshot = 0;
  /** Item n is the index of the latest entry that needs an extension above n. */
  #lastBeyond: Index[] = [];
  /** The payloads of all entries up to this index have been evicted from memory. */
  #releasedIndex = zero;
  /** The total size of the payloads in memory. */
  #memoryBytes = 0;
  /**
   * Whether entries are still at the file offsets that they had at startup. `stubAt` relies on
   * those offsets.
   */
  #hasStartupLayout = true;

  /**
   * Creates the log from the data found on disk. `entries` must be contiguous, and there must be no
   * gap between the snapshot and the first entry. If the entries end before the snapshot's index,
   * they are left over from before a leader's snapshot was installed, and are ignored.
   * @param older the entries that precede `entries`. Most of their payloads are only on disk, but
   * configuration changes are always loaded in full.
   */
  constructor(
    snapshot: SnapshotMeta | undefined,
    entries: readonly Entry[],
    older: readonly (Entry | ReleasedEntry)[] = [],
    format = plainFormat,
  ) {
    this.#format = format;
    if (snapshot !== undefined) this.resetTo(snapshot);
    const [first] = older.length > 0 ? older : entries;
    const last = entries.at(-1) ?? older.at(-1);
    if (first !== undefined && last !== undefined && last.index >= this.snapshotIndex) {
      assert(first.index <= this.#firstIndex, 'no gap between snapshot and log');
      this.#firstIndex = first.index;
      this.#releasedIndex = (first.index - 1 + older.length) as Index;
      for (const entry of older) this.#add(entry);
      for (const entry of entries) this.append(entry);
    }
    this.#durableIndex = this.lastIndex;
  }

  get firstIndex(): Index {
    return this.#firstIndex as Index;
  }

  get lastIndex(): Index {
    return (this.#firstIndex + this.#entries.length - 1) as Index;
  }

  get lastTerm(): Term {
    return this.termAt(this.lastIndex) ?? (0 as Term);
  }

  /** This server's latest snapshot, which may not be durable yet. */
  get snapshot(): SnapshotMeta | undefined {
    return this.#snapshot;
  }

  get snapshotIndex(): Index {
    return this.#snapshot?.index ?? zero;
  }

  /** The total weight (see `StateFormat.weightOf`) of the entries after the latest snapshot. */
  get bytesSinceSnapshot(): number {
    return this.#bytesSinceSnapshot;
  }

  /**
   * Returns the index of the latest entry that a server cannot decode if it knows only this many
   * extensions (see `StateFormat`), or 0 if there is none.
   */
  lastIndexBeyond(extensions: number): Index {
    return this.#lastBeyond[extensions] ?? zero;
  }

  /** See `StateFormat.weightOf`. */
  weightOf(entry: Entry | ReleasedEntry): number {
    return entry.data === undefined ? entry.weightBytes : this.#format.weightOf(entry);
  }

  /**
   * The first entry of each recent term seen in this log since startup, including entries that have
   * since been compacted.
   */
  get termStarts(): readonly EntryName[] {
    return this.#termStarts;
  }

  /** All entries up to this index are durable. */
  get durableIndex(): Index {
    return this.#durableIndex;
  }

  /** The latest configuration, which is the one in effect. */
  get configuration(): ConfigurationAt {
    return this.#configurations.at(-1) ?? nothing;
  }

  /** Returns the configuration that was in effect as of `index`. */
  configurationAt(index: Index): ConfigurationAt {
    return this.#configurations.findLast((at) => at.index <= index) ?? nothing;
  }

  /**
   * Returns the term of an entry, or undefined if the entry is not in the log. The term at index 0
   * is 0.
   */
  termAt(index: Index): Term | undefined {
    const entry = this.#entries[index - this.#firstIndex];
    if (entry !== undefined) return entry.term;
    if (index === 0) return 0 as Term;
    if (index === this.#needed?.index) return this.#needed.term;
    return index === this.#snapshot?.index ? this.#snapshot.term : undefined;
  }

  /** Returns the total weight of the entries from `index` onward. */
  bytesFrom(index: Index): number {
    let bytes = 0;
    for (const entry of this.#entries.slice(Math.max(0, index - this.#firstIndex)))
      bytes += this.weightOf(entry);
    return bytes;
  }

  /** Returns whether the payloads of all entries from `index` onward are in memory. */
  holds(index: Index): boolean {
    return index > this.#releasedIndex;
  }

  /** Returns the entry at `index`, which must be in memory. */
  entry(index: Index): Entry {
    const entry = this.#entries[index - this.#firstIndex];
    assert(entry?.data !== undefined, 'the entry is in memory');
    return entry;
  }

  /**
   * Returns the entry at `index` so that it can be applied, or undefined if its payload is only on
   * disk. A few entries in the evicted part of the log have their payloads loaded at startup, only
   * so that they can be applied. Such a payload is dropped from memory once this method has
   * returned it.
   */
  take(index: Index): Entry | undefined {
    const at = index - this.#firstIndex;
    const entry = this.#entries[at];
    if (entry?.data === undefined) return undefined;
    if (this.holds(index)) return entry;
    this.#entries[at] = released(entry, this.#format);
    this.#memoryBytes -= entry.data.length;
    return entry;
  }

  /**
   * Returns the beginning of an evicted command and the on-disk location of the rest, so that the
   * state machine can apply it without loading the whole payload. Returns undefined if the full
   * entry is required.
   */
  stubAt(index: Index): StubEntry | undefined {
    if (this.holds(index) || !this.#hasStartupLayout) return undefined;
    const known = this.#entries[index - this.#firstIndex];
    if (known?.data !== undefined || known?.stub === undefined) return undefined;
    const { sizeBytes, stub, term } = known;
    const entry: Entry = { index, term, type: 'command', data: stub.head };
    return { entry, rest: stub.rest, sizeBytes };
  }

  /** Returns entries starting at `from`, which must be in memory. See `firstOf` for the limits. */
  slice(from: Index, maxEntries: number, maxBytes: number): Entry[] {
    assert(this.holds(from), 'the entries are in memory');
    // The cast is safe, because every entry after `#releasedIndex` has its payload.
    return firstOf(this.#entries as Entry[], from - this.#firstIndex, maxEntries, maxBytes);
  }

  /**
   * Returns the highest index below `index` at which this log could match the log of a leader in
   * `term`. Entries with a higher term cannot be in that leader's log. The leader uses the result
   * as a hint for its next probe.
   */
  conflictHintIndex(index: Index, term: Term): Index {
    let at = Math.min(index - 1, this.lastIndex);
    while (at > 0 && (this.termAt(at as Index) ?? 0) > term) at--;
    return at as Index;
  }

  /** Appends an entry. A configuration entry takes effect immediately. */
  append(entry: Entry): void {
    this.#add(entry);
  }

  #add(entry: Entry | ReleasedEntry): void {
    assert(entry.index === this.lastIndex + 1, 'the log has no gaps');
    this.#entries.push(entry);
    const { index, term } = entry;
    if (term !== this.#termStarts.at(-1)?.term) {
      this.#termStarts = [...this.#termStarts.slice(1 - maxTermStarts), { index, term }];
    }
    this.#memoryBytes += entry.data?.length ?? 0;
    if (entry.index > this.snapshotIndex) this.#bytesSinceSnapshot += this.weightOf(entry);
    this.#noteExtension(entry);
    if (entry.data === undefined || entry.type !== 'change') return;
    if (entry.index <= this.configuration.index) return;
    const configuration = decodeConfiguration(entry.data);
    this.#configurations.push({ index: entry.index, configuration });
  }

  #noteExtension(entry: Entry | ReleasedEntry): void {
    const extension = entry.data === undefined ? entry.extension : this.#format.extensionOf(entry);
    for (let known = 0; known < extension; known++) this.#lastBeyond[known] = entry.index;
  }

  /**
   * Removes the entry at `index` and all later ones, reverting any configuration changes among
   * them.
   */
  truncateFrom(index: Index): void {
    assert(
      index >= this.#firstIndex && index > this.snapshotIndex,
      'entries stay below a snapshot',
    );
    // Truncation may move the preceding entries to another file, which invalidates the offsets
    // recorded at startup.
    this.#hasStartupLayout = false;
    for (const entry of this.#entries.splice(index - this.#firstIndex)) {
      this.#bytesSinceSnapshot -= this.weightOf(entry);
      this.#memoryBytes -= entry.data?.length ?? 0;
    }
    const last = this.lastIndex;
    this.#releasedIndex = Math.min(this.#releasedIndex, last) as Index;
    if (this.lastIndexBeyond(0) > last) {
      this.#lastBeyond = [];
      for (const entry of this.#entries) this.#noteExtension(entry);
    }
    this.#configurations = this.#configurations.filter((at) => at.index <= last);
    this.#termStarts = this.#termStarts.filter((start) => start.index <= last);
    this.#durableIndex = Math.min(this.#durableIndex, last) as Index;
    for (const write of this.#writes) write.lastIndex = Math.min(write.lastIndex, last) as Index;
  }

  /** Replaces the entire log with a snapshot from the leader. */
  resetTo(meta: SnapshotMeta): void {
    this.#entries = [];
    this.#termStarts = [];
    this.#needed = undefined;
    this.#lastBeyond = [];
    this.#bytesSinceSnapshot = 0;
    this.#firstIndex = meta.index + 1;
    this.#releasedIndex = meta.index;
    this.#memoryBytes = 0;
    this.#snapshot = meta;
    const { configurationIndex: index, configuration } = meta;
    this.#configurations = [nothing, { index, configuration }];
    this.#durableIndex = zero;
    for (const write of this.#writes) write.lastIndex = zero;
  }

  /**
   * Compacts the log. Must be called once a local snapshot is on disk. Entries that the snapshot
   * covers are dropped, except for the newest `trailing` of them (limited to `trailingBytes` in
   * total) and, if `neededFrom` is given, all from that index onward.
   */
  compact(meta: SnapshotMeta, trailing: number, trailingBytes: number, neededFrom?: Index): void {
    const covered = Math.max(0, meta.index + 1 - this.#firstIndex);
    let bytes = 0;
    let keep = 0;
    for (; keep < Math.min(trailing, covered); keep++) {
      const entry = this.#entries[covered - 1 - keep];
      bytes += entry === undefined ? 0 : sizeOf(entry);
      if (bytes > trailingBytes) break;
    }
    if (neededFrom !== undefined)
      keep = Math.max(keep, Math.min(covered, meta.index + 1 - neededFrom));
    const isBefore = neededFrom !== undefined && neededFrom < this.#firstIndex;
    const term = isBefore ? this.termAt(neededFrom) : undefined;
    this.#needed = isBefore && term !== undefined ? { index: neededFrom, term } : undefined;
    this.#snapshot = meta;
    this.#removeFirst(covered - keep);
    this.#bytesSinceSnapshot = 0;
    for (const entry of this.#entries.slice(keep)) this.#bytesSinceSnapshot += this.weightOf(entry);
    const { configurationIndex: index, configuration } = meta;
    const newer = this.#configurations.filter((at) => at.index > index);
    this.#configurations = [nothing, { index, configuration }, ...newer];
  }

  /**
   * Evicts entry payloads from memory, oldest first, until at most `keepBytes` remain. An entry is
   * only evicted if it is durable and its index is at most `applied`, the last index passed to the
   * state machine.
   */
  release(applied: Index, keepBytes: number): void {
    const last = Math.min(applied, this.#durableIndex);
    while (this.#memoryBytes > keepBytes && this.#releasedIndex < last) {
      const at = this.#releasedIndex + 1 - this.#firstIndex;
      const entry = this.entry((this.#releasedIndex + 1) as Index);
      this.#entries[at] = released(entry, this.#format);
      this.#releasedIndex = entry.index;
      this.#memoryBytes -= entry.data.length;
    }
  }

  /**
   * Drops the entries up to `index`. Must be called when that entry is no longer on disk. The
   * latest snapshot must cover it.
   */
  forgetUpTo(index: Index): void {
    assert(index <= this.snapshotIndex, 'entries behind the snapshot stay');
    this.#removeFirst(Math.max(0, index + 1 - this.#firstIndex));
  }

  #removeFirst(count: number): void {
    const kept = this.#entries.slice(count);
    for (let at = 0; at < count; at++) {
      this.#memoryBytes -= this.#entries[at]?.data?.length ?? 0;
    }
    this.#entries = kept;
    this.#firstIndex += count;
    this.#releasedIndex = Math.max(this.#releasedIndex, this.#firstIndex - 1) as Index;
  }

  /** Must be called when issuing a write that will make the entire current log durable. */
  writing(write: number): void {
    this.#writes.push({ write, lastIndex: this.lastIndex });
  }

  /** Must be called when a write becomes durable, which implies that all earlier writes are too. */
  written(write: number): void {
    while (this.#writes[0] !== undefined && this.#writes[0].write <= write) {
      this.#durableIndex = Math.max(this.#durableIndex, this.#writes[0].lastIndex) as Index;
      this.#writes.shift();
    }
  }
}

/**
 * Returns a slice of `entries` starting at offset `start`, limited to `maxEntries` and `maxBytes`.
 * The first entry is returned even if it exceeds `maxBytes`.
 */
export function firstOf(
  entries: readonly Entry[],
  start: number,
  maxEntries: number,
  maxBytes: number,
): Entry[] {
  const stop = Math.min(entries.length, start + maxEntries);
  let bytes = 0;
  let end = start;
  while (end < stop) {
    bytes += entries[end]?.data.length ?? 0;
    if (bytes > maxBytes && end > start) break;
    end++;
  }
  return entries.slice(start, end);
}
