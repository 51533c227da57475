import { assert } from '../base/assert.ts';
import { decodeConfiguration } from '../protocol/configuration.ts';
import { type ReleasedEntry, type RestInLog, released, sizeOf } from './released-entry.ts';
import { plainFormat, type StateFormat } from './state-format.ts';
import type { Configuration, Entry, EntryName, Index, SnapshotMeta, Term } from './types.ts';

/** A configuration, and the index of its entry. The index is 0 when the log has no configuration yet. */
export interface ConfigurationAt {
  readonly index: Index;
  readonly configuration: Configuration;
}

/** See `Log.stubAt`. The data of the entry is the head of the command. */
export interface StubEntry {
  readonly entry: Entry;
  readonly rest: RestInLog;
  /** The size of the whole data. */
  readonly sizeBytes: number;
}

const zero = 0 as Index;
/** How many terms `Log.termStarts` has at most. */
const mostTermStarts = 64;
const nothing: ConfigurationAt = { index: zero, configuration: { servers: [] } };

/**
 * The part of the log that Raft knows: all entries after the newest snapshot, and some before it. The data of the oldest ones may be only
 * on the disk (`release`). It also knows which entries are on the disk, and which configuration is valid. That is always the newest one,
 * committed or not (Raft paper, section 6: "a server always uses the latest configuration in its log").
 */
export class Log {
  readonly #format: StateFormat;
  #entries: (Entry | ReleasedEntry)[] = [];
  /** The index of the first entry of `#entries`. If there is none, the index that the next entry will have. */
  #firstIndex = 1;
  #snapshot: SnapshotMeta | undefined;
  #configurations: ConfigurationAt[] = [nothing];
  #termStarts: EntryName[] = [];
  /** The entry before the log, if it is the last one of a follower that catches up. */
  #needed: EntryName | undefined;
  #durableIndex = zero;
  /** The writes that are not on the disk yet. When a write is, all entries up to its `lastIndex` are too. */
  readonly #writes: { write: number; lastIndex: Index }[] = [];
  #bytesBehindSnapshot = 0;
  #lastExtensionIndex = zero;
  /** The data of all entries up to this one has left the memory. */
  #releasedIndex = zero;
  /** The data size of the entries in memory. */
  #memoryBytes = 0;
  /** The files of the log are as the start has found them. */
  #isAsFound = true;

  /**
   * `entries` must have no gaps, also not between the snapshot and the first entry. If they end before the snapshot,
   * they are ignored: they are older than a snapshot that came from a leader.
   * @param older the entries before them. The data of most is only on the disk. Changes of the configuration are whole.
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

  /** The newest snapshot of this server. It may still be on its way to the disk. */
  get snapshot(): SnapshotMeta | undefined {
    return this.#snapshot;
  }

  get snapshotIndex(): Index {
    return this.#snapshot?.index ?? zero;
  }

  /** The data size of the entries after the newest snapshot. */
  get bytesBehindSnapshot(): number {
    return this.#bytesBehindSnapshot;
  }

  /** The newest entry that some servers cannot read: see `StateFormat`. 0: there is none. */
  get lastExtensionIndex(): Index {
    return this.#lastExtensionIndex;
  }

  /** The oldest entry of each of the last terms that this log has had since the start, also if a snapshot has taken its place. */
  get termStarts(): readonly EntryName[] {
    return this.#termStarts;
  }

  /** All entries up to this index are on the disk. */
  get durableIndex(): Index {
    return this.#durableIndex;
  }

  /** The newest configuration. It is the valid one. */
  get configuration(): ConfigurationAt {
    return this.#configurations.at(-1) ?? nothing;
  }

  /** The configuration that was valid when the log ended at `index`. */
  configurationAt(index: Index): ConfigurationAt {
    return this.#configurations.findLast((at) => at.index <= index) ?? nothing;
  }

  /** The term of an entry; undefined if the log does not have the entry. The term at index 0 is 0. */
  termAt(index: Index): Term | undefined {
    const entry = this.#entries[index - this.#firstIndex];
    if (entry !== undefined) return entry.term;
    if (index === 0) return 0 as Term;
    if (index === this.#needed?.index) return this.#needed.term;
    return index === this.#snapshot?.index ? this.#snapshot.term : undefined;
  }

  /** The data size of the entries from `index` on. */
  bytesFrom(index: Index): number {
    let bytes = 0;
    for (const entry of this.#entries.slice(Math.max(0, index - this.#firstIndex)))
      bytes += sizeOf(entry);
    return bytes;
  }

  /** Whether the data of the entry at `index`, and of all entries after it, is in memory. */
  holds(index: Index): boolean {
    return index > this.#releasedIndex;
  }

  /** The entry at `index`, which must be in memory. */
  entry(index: Index): Entry {
    const entry = this.#entries[index - this.#firstIndex];
    assert(entry?.data !== undefined, 'the entry is in memory');
    return entry;
  }

  /**
   * The entry at `index` for the state machine. Undefined: its data is only on the disk. A start keeps the data of some old entries only for
   * this: it leaves the memory now.
   */
  take(index: Index): Entry | undefined {
    const at = index - this.#firstIndex;
    const entry = this.#entries[at];
    if (entry?.data === undefined) return undefined;
    if (this.holds(index)) return entry;
    this.#entries[at] = released(entry, this.#isExtension(entry));
    this.#memoryBytes -= entry.data.length;
    return entry;
  }

  /** A command that the state machine can take without most of its data. Undefined: it needs all. */
  stubAt(index: Index): StubEntry | undefined {
    if (this.holds(index) || !this.#isAsFound) return undefined;
    const known = this.#entries[index - this.#firstIndex];
    if (known?.data !== undefined || known?.stub === undefined) return undefined;
    const { sizeBytes, stub, term } = known;
    const entry: Entry = { index, term, type: 'command', data: stub.head };
    return { entry, rest: stub.rest, sizeBytes };
  }

  /** The entries from `from` on, which must be in memory: see `firstOf`. */
  slice(from: Index, maxEntries: number, maxBytes: number): Entry[] {
    assert(this.holds(from), 'the entries are in memory');
    // All entries after `#releasedIndex` have data.
    return firstOf(this.#entries as Entry[], from - this.#firstIndex, maxEntries, maxBytes);
  }

  /**
   * The newest index before `index` at which this log and the log of a leader of `term` may be the same. Entries of a
   * higher term cannot be in the leader's log. The leader uses this as a hint for its next message.
   */
  agreeableIndex(index: Index, term: Term): Index {
    let at = Math.min(index - 1, this.lastIndex);
    while (at > 0 && (this.termAt(at as Index) ?? 0) > term) at--;
    return at as Index;
  }

  /** Adds the next entry. A configuration in it is valid from now on. */
  append(entry: Entry): void {
    this.#add(entry);
  }

  #add(entry: Entry | ReleasedEntry): void {
    assert(entry.index === this.lastIndex + 1, 'the log has no gaps');
    this.#entries.push(entry);
    const { index, term } = entry;
    if (term !== this.#termStarts.at(-1)?.term) {
      this.#termStarts = [...this.#termStarts.slice(1 - mostTermStarts), { index, term }];
    }
    this.#memoryBytes += entry.data?.length ?? 0;
    if (entry.index > this.snapshotIndex) this.#bytesBehindSnapshot += sizeOf(entry);
    if (this.#isExtension(entry)) this.#lastExtensionIndex = entry.index;
    if (entry.data === undefined || entry.type !== 'change') return;
    if (entry.index <= this.configuration.index) return;
    const configuration = decodeConfiguration(entry.data);
    this.#configurations.push({ index: entry.index, configuration });
  }

  #isExtension(entry: Entry | ReleasedEntry): boolean {
    return entry.data === undefined ? entry.isExtension : this.#format.isExtension(entry);
  }

  /** Removes the entry at `index` and all entries after it, with the configurations in them. */
  truncateFrom(index: Index): void {
    assert(
      index >= this.#firstIndex && index > this.snapshotIndex,
      'entries stay below a snapshot',
    );
    // The entries before it may move to another file.
    this.#isAsFound = false;
    for (const entry of this.#entries.splice(index - this.#firstIndex)) {
      this.#bytesBehindSnapshot -= sizeOf(entry);
      this.#memoryBytes -= entry.data?.length ?? 0;
    }
    const last = this.lastIndex;
    this.#releasedIndex = Math.min(this.#releasedIndex, last) as Index;
    if (this.#lastExtensionIndex > last) {
      this.#lastExtensionIndex =
        this.#entries.findLast((entry) => this.#isExtension(entry))?.index ?? zero;
    }
    this.#configurations = this.#configurations.filter((at) => at.index <= last);
    this.#termStarts = this.#termStarts.filter((start) => start.index <= last);
    this.#durableIndex = Math.min(this.#durableIndex, last) as Index;
    for (const write of this.#writes) write.lastIndex = Math.min(write.lastIndex, last) as Index;
  }

  /** Replaces the whole log by a snapshot of the leader. */
  resetTo(meta: SnapshotMeta): void {
    this.#entries = [];
    this.#termStarts = [];
    this.#needed = undefined;
    this.#lastExtensionIndex = zero;
    this.#bytesBehindSnapshot = 0;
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
   * Must be called when a snapshot of this server is on the disk. Of the entries that the snapshot covers, only the
   * last `trailing` stay in this log, with at most `trailingBytes`, and those from `neededFrom` on.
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
    this.#bytesBehindSnapshot = 0;
    for (const entry of this.#entries.slice(keep)) this.#bytesBehindSnapshot += sizeOf(entry);
    const { configurationIndex: index, configuration } = meta;
    const newer = this.#configurations.filter((at) => at.index > index);
    this.#configurations = [nothing, { index, configuration }, ...newer];
  }

  /**
   * Releases the data of the oldest entries as long as there are more than `keepBytes` in memory. The state machine must have all entries up to
   * `applied`. Only what is on the disk is released.
   */
  release(applied: Index, keepBytes: number): void {
    const last = Math.min(applied, this.#durableIndex);
    while (this.#memoryBytes > keepBytes && this.#releasedIndex < last) {
      const at = this.#releasedIndex + 1 - this.#firstIndex;
      const entry = this.entry((this.#releasedIndex + 1) as Index);
      this.#entries[at] = released(entry, this.#isExtension(entry));
      this.#releasedIndex = entry.index;
      this.#memoryBytes -= entry.data.length;
    }
  }

  /** Must be called when the disk does not have the entry `index` any more. The newest snapshot must cover it. */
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

  /** Must be called when a write starts after which the whole present log is on the disk. */
  writing(write: number): void {
    this.#writes.push({ write, lastIndex: this.lastIndex });
  }

  /** Must be called when a write is on the disk. All earlier writes are too. */
  written(write: number): void {
    while (this.#writes[0] !== undefined && this.#writes[0].write <= write) {
      this.#durableIndex = Math.max(this.#durableIndex, this.#writes[0].lastIndex) as Index;
      this.#writes.shift();
    }
  }
}

/**
 * Of `entries`, those from the place `start` on: at most `maxEntries` with at most `maxBytes`. The first one is returned even if
 * it is larger.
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
