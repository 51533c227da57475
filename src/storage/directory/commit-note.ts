import { readFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Index, Term } from '../../base/ids.ts';
import type { EntryName } from '../../protocol/log.ts';
import { touch } from '../disk/node-disk.ts';
import { decodeChecked, encodeChecked } from './checked-json.ts';

/*
 * The commit note is the index and term of a committed entry. The log does not record which entries
 * are committed, so without it, a restarted server would let a leader with a diverged history
 * overwrite committed entries.
 *
 * The entry is durable in the local log, so the note also reveals a log that has lost its end. Nothing
 * else can, because the rest of such a log is a valid earlier state. The note is therefore kept in
 * two files with checksums. They are never synced, and may be stale, corrupt or missing.
 */
const copyNames = ['committed1', 'committed2'];
const format = 1;
/** The note as releases before 0.5.0 read and write it: two numbers of 16 digits, unchecked. */
const plainName = 'committed';
export const commitNoteNames: readonly string[] = [...copyNames, plainName];

/** The minimum interval between writes of the note. */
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

/** Returns the later of the note's intact copies. */
export function readCheckedNote(directory: string): EntryName | undefined {
  return copyNames
    .flatMap((name) => decodeChecked<EntryName>(format, textOf(join(directory, name))) ?? [])
    .sort((a, b) => a.index - b.index)
    .at(-1);
}

/** Like `readCheckedNote`, but falls back on the note of an older release. */
export function readCommitNote(directory: string): EntryName | undefined {
  return readCheckedNote(directory) ?? parseNote(textOf(join(directory, plainName)));
}

/** Returns what follows the note in each copy (see `CommitNote.trailer`). */
export function readNoteTrailers(directory: string): string[] {
  return copyNames.map((name) => textOf(join(directory, name)).split('\n').slice(2).join('\n'));
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

/** Returns the name and contents of each file that records this committed entry. */
export function encodeCommitNote({ index, term }: EntryName): [string, Buffer][] {
  const checked = encodeChecked(format, { index, term });
  const plain = Buffer.from(formatNote({ index, term }));
  return commitNoteNames.map((name) => [name, name === plainName ? plain : checked]);
}

/** Never fails. A full or failing disk is reported when a write to the Raft log fails. */
export async function writeCommitNote(
  directory: string,
  entry: EntryName,
  trailer?: Buffer,
): Promise<void> {
  for (const [name, note] of encodeCommitNote(entry)) {
    const bytes = trailer && name !== plainName ? Buffer.concat([note, trailer]) : note;
    await overwrite(join(directory, name), bytes).catch(() => {});
  }
}

/** Writes in place, because some file systems flush a file that is truncated and rewritten. */
async function overwrite(path: string, bytes: Buffer): Promise<void> {
  const file = await open(path, 'r+').catch(() => touch(path).then(() => open(path, 'r+')));
  await file.write(bytes, 0, bytes.length, 0).finally(() => file.close());
}

/** Keeps a data directory's commit note up to date in the background. */
export class CommitNote {
  /** Another record to store after the note, whenever that is written anyway. */
  trailer: Buffer | undefined;
  readonly #directory: string;
  readonly #clock: Clock;
  #unwritten: EntryName | undefined;
  /**
   * The latest write of the file. It stays set during the `pauseMs` interval after that write, and
   * is undefined when a new write may start immediately.
   */
  #writing: Promise<void> | undefined;
  #pause: Timer | undefined;

  constructor(directory: string, clock: Clock) {
    this.#directory = directory;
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
    if (entry !== undefined) await writeCommitNote(this.#directory, entry, this.trailer);
  }
}
