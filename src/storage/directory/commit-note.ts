import { readFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Index, Term } from '../../base/ids.ts';
import type { EntryName } from '../../protocol/log.ts';
import { touch } from '../disk/node-disk.ts';

/**
 * The name of a file that holds a single line with the index and term of a committed entry, 16
 * digits each. The log does not record which entries are committed, so without this file, a
 * restarted server would let a leader with a diverged history overwrite committed entries.
 *
 * The entry is durable in the local log, so the file also reveals a log that has lost its end. It is
 * never synced, and may be stale, corrupt or missing.
 */
export const commitNoteName = 'committed';

/** The minimum interval between writes of the `committed` file. */
const pauseMs = 100;

export function formatNote({ index, term }: EntryName): string {
  return `${[index, term].map((value) => String(value).padStart(16, '0')).join(' ')}\n`;
}

/** The inverse of `formatNote`. Returns undefined for any other text. */
export function parseNote(text: string): EntryName | undefined {
  const [, index, term] = /^(\d{16}) (\d{16})\n$/.exec(text) ?? [];
  return index === undefined
    ? undefined
    : { index: Number(index) as Index, term: Number(term) as Term };
}

/**
 * Returns the committed entry recorded in a data directory's `committed` file, or undefined if the
 * file is missing or invalid.
 */
export function readCommitNote(directory: string): EntryName | undefined {
  try {
    return parseNote(readFileSync(join(directory, commitNoteName), 'latin1'));
  } catch {
    return undefined;
  }
}

/**
 * Keeps a data directory's `committed` file, which records a recently committed entry, up to date
 * in the background.
 */
export class CommitNote {
  readonly #path: string;
  readonly #clock: Clock;
  #unwritten: EntryName | undefined;
  /**
   * The latest write of the file. It stays set during the `pauseMs` interval after that write, and
   * is undefined when a new write may start immediately.
   */
  #writing: Promise<void> | undefined;
  #pause: Timer | undefined;
  #exists = false;

  constructor(directory: string, clock: Clock) {
    this.#path = join(directory, commitNoteName);
    this.#clock = clock;
  }

  /** Records that all entries up to this one are committed. */
  committed(entry: EntryName): void {
    this.#unwritten = entry;
    if (this.#writing === undefined) this.#writeNext();
  }

  /** Writes any pending update to the file immediately, and resolves when that is done. */
  async close(): Promise<void> {
    await this.#writing;
    this.#pause?.cancel();
    await this.#write();
  }

  #writeNext(): void {
    this.#writing = undefined;
    if (this.#unwritten === undefined) return;
    this.#writing = this.#write().then(() => {
      this.#pause = this.#clock.after(pauseMs, () => this.#writeNext());
    });
  }

  async #write(): Promise<void> {
    const entry = this.#unwritten;
    this.#unwritten = undefined;
    if (entry === undefined) return;
    try {
      if (!this.#exists) await touch(this.#path);
      // Overwrite in place, because some file systems flush a file immediately if it is truncated
      // and rewritten.
      const file = await open(this.#path, 'r+');
      await file.write(formatNote(entry), 0).finally(() => file.close());
      this.#exists = true;
    } catch {
      // Ignore the error. This file is not essential, and a full or failing disk will be reported
      // when a write to the Raft log fails.
      this.#exists = false;
    }
  }
}
