import type { Driver } from '../../raft/driver.ts';
import { firstOf } from '../../raft/log.ts';
import type { RaftStore } from '../../raft/ports.ts';
import type { Entry, Index } from '../../raft/types.ts';

/**
 * Reads the entries that Raft has compacted but that are still on disk. They cost no memory, and a
 * restart does not have to load them.
 */
export class RetainedLog {
  readonly #driver: Driver;
  readonly #store: RaftStore;
  /** The entries on disk up to this index are known to be committed. */
  #committedIndex = 0;

  constructor(driver: Driver, store: RaftStore) {
    this.#driver = driver;
    this.#store = store;
  }

  /** Returns undefined if entry `from` is gone or unreadable. */
  async read(from: Index, maxBytes: number): Promise<Entry[] | undefined> {
    if (from === 0) return undefined;
    if (from > this.#committedIndex) await this.#confirmSnapshot();
    const last = this.#committedIndex;
    const entries = from > last ? [] : await this.#fromDisk(from, maxBytes);
    return entries.length === 0 ? undefined : firstOf(entries, 0, last - from + 1, maxBytes);
  }

  /**
   * While a leader's snapshot is being installed, the disk still holds the log that it replaces,
   * which may end in uncommitted entries. That log does not contain the snapshot's last entry.
   */
  async #confirmSnapshot(): Promise<void> {
    const snapshot = await this.#driver.openSnapshot();
    if (snapshot === undefined) return;
    snapshot.data.release();
    const { index, term } = snapshot.meta;
    if ((await this.#fromDisk(index, 0))[0]?.term === term) this.#committedIndex = index;
  }

  #fromDisk(from: Index, maxBytes: number): Promise<readonly Entry[]> {
    // Damaged segments are the scrub's concern. To the reader they are a gap.
    return this.#store.readEntries(from, Math.max(1, maxBytes)).catch(() => []);
  }
}
