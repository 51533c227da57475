import { decodeConfiguration } from '../../../src/protocol/configuration.ts';
import { describeConfiguration } from '../../../src/raft/describe.ts';
import type { Configuration, Entry } from '../../../src/raft/types.ts';
import { type Chain, emptyChain, extendChain } from './chain.ts';

/** An entry of a mirrored log. `chain` is the hash of the log up to and including this entry. */
export interface MirrorEntry {
  readonly index: number;
  readonly term: number;
  readonly chain: Chain;
  /** The new members as a string, or undefined if the entry is not a membership change. */
  readonly members?: string | undefined;
}

/** Formats a configuration so that equal configurations yield equal strings. */
export function membersOf(configuration: Configuration): string {
  return describeConfiguration(configuration);
}

/** A copy of a server's log that stores hashes instead of entries. */
export class LogMirror {
  #entries: MirrorEntry[] = [];
  /** The entry before the first one. */
  #base: MirrorEntry = { index: 0, term: 0, chain: emptyChain };
  /** The membership changes, oldest first. */
  #changes: MirrorEntry[] = [];

  get lastIndex(): number {
    return this.#base.index + this.#entries.length;
  }

  /** The index before the first entry. Entries up to this index exist only in a snapshot. */
  get baseIndex(): number {
    return this.#base.index;
  }

  at(index: number): MirrorEntry | undefined {
    return index === this.#base.index ? this.#base : this.#entries[index - this.#base.index - 1];
  }

  /** Returns the mirror entry for the log's next entry, without appending it. */
  following(entry: Entry): MirrorEntry {
    const before = this.at(this.lastIndex) ?? this.#base;
    const { index, term } = entry;
    const chain = extendChain(before.chain, entry);
    if (entry.type !== 'change') return { index, term, chain };
    return { index, term, chain, members: membersOf(decodeConfiguration(entry.data)) };
  }

  push(entry: MirrorEntry): void {
    if (entry.index !== this.lastIndex + 1) throw new Error(`a gap before entry ${entry.index}`);
    this.#entries.push(entry);
    if (entry.members !== undefined) this.#changes.push(entry);
  }

  /** Returns the latest membership change at or before `index`. */
  changeAt(index: number): MirrorEntry | undefined {
    return this.#changes.findLast((change) => change.index <= index);
  }

  truncateFrom(index: number): void {
    this.#changes = this.#changes.filter((change) => change.index < index);
    this.#entries.length = Math.max(
      0,
      Math.min(this.#entries.length, index - this.#base.index - 1),
    );
  }

  /**
   * Clears the log, so that it continues after `base`.
   * @param change the membership change in effect at `base`
   */
  restart(base: MirrorEntry, change?: MirrorEntry): void {
    this.#base = base;
    this.#entries = [];
    this.#changes = change === undefined ? [] : [change];
  }

  copy(): LogMirror {
    const copy = new LogMirror();
    copy.#base = this.#base;
    copy.#entries = [...this.#entries];
    copy.#changes = [...this.#changes];
    return copy;
  }
}
