import { readFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Index, Term } from '../../base/ids.ts';
import type { EntryName } from '../../protocol/log.ts';
import { touch } from '../disk/node-disk.ts';

/**
 * The file `committed` has one line: the index and the term of a committed entry, each with 16 digits. The log does not tell which of its
 * entries are committed. Without the note, a server that restarts would let a leader with another history overwrite them.
 *
 * Nothing else depends on the note. So it is never synced, and it may be old, damaged or missing.
 */
export const commitNoteName = 'committed';

/** The shortest time between two writes of the note. */
const pauseMs = 100;

/** The entry in the note of a data directory. Undefined: there is no valid note. */
export function readCommitNote(directory: string): EntryName | undefined {
  try {
    const text = readFileSync(join(directory, commitNoteName), 'latin1');
    const [, index, term] = /^(\d{16}) (\d{16})\n$/.exec(text) ?? [];
    return index === undefined
      ? undefined
      : { index: Number(index) as Index, term: Number(term) as Term };
  } catch {
    return undefined;
  }
}

/** Keeps the note of a data directory up to date, in the background. */
export class CommitNote {
  readonly #path: string;
  readonly #clock: Clock;
  #unwritten: EntryName | undefined;
  /** Undefined: no write is under way, and the pause after the last one is over. */
  #writing: Promise<void> | undefined;
  #pause: Timer | undefined;
  #exists = false;

  constructor(directory: string, clock: Clock) {
    this.#path = join(directory, commitNoteName);
    this.#clock = clock;
  }

  /** Call it when entries up to this one are committed. */
  committed(entry: EntryName): void {
    this.#unwritten = entry;
    if (this.#writing === undefined) this.#goOn();
  }

  /** Resolves when the newest entry is in the note. */
  async close(): Promise<void> {
    await this.#writing;
    this.#pause?.cancel();
    await this.#write();
  }

  #goOn(): void {
    this.#writing = undefined;
    if (this.#unwritten === undefined) return;
    this.#writing = this.#write().then(() => {
      this.#pause = this.#clock.after(pauseMs, () => this.#goOn());
    });
  }

  async #write(): Promise<void> {
    const entry = this.#unwritten;
    this.#unwritten = undefined;
    if (entry === undefined) return;
    const line = [entry.index, entry.term].map((value) => String(value).padStart(16, '0'));
    try {
      if (!this.#exists) await touch(this.#path);
      // A file that is cut to nothing first would make some file systems write it at once.
      const file = await open(this.#path, 'r+');
      await file.write(`${line.join(' ')}\n`, 0).finally(() => file.close());
      this.#exists = true;
    } catch {
      // The log reports a disk that is full or broken.
      this.#exists = false;
    }
  }
}
