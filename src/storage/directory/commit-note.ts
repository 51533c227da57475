import { readFileSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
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
/** The note as releases before 0.5.0 stored it: two numbers of 16 digits, unchecked. */
const plainName = 'committed';
export const commitNoteNames: readonly string[] = [...copyNames, plainName];

/** The minimum interval between writes of the note. */
const pauseMs = 100;
/** The same for the second copy, which matters only if the first is damaged. */
const sparePauseMs = 1000;
/** The files are reopened this often, which replaces any that have been removed. */
const reopenMs = 30_000;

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

/** Returns what follows the note in each copy (see `CommitNote.useTrailer`). */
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
  return copyNames.map((name) => [name, checked]);
}

/** Never fails. A full or failing disk is reported when a write to the Raft log fails. */
export async function writeCommitNote(directory: string, entry: EntryName): Promise<void> {
  const files = new NoteFiles(directory, copyNames);
  await files.write(entry);
  await files.close();
}

/** The note's files, which stay open between writes, because each operation wakes two threads. */
class NoteFiles {
  readonly #directory: string;
  readonly #names: readonly string[];
  readonly #trailer: (() => Buffer | undefined) | undefined;
  readonly #open = new Map<string, FileHandle>();

  constructor(directory: string, names: readonly string[], trailer?: () => Buffer | undefined) {
    this.#trailer = trailer;
    this.#names = names;
    this.#directory = directory;
  }

  async write(entry: EntryName): Promise<void> {
    const files = encodeCommitNote(entry).filter(([name]) => this.#names.includes(name));
    await Promise.allSettled(files.map((file) => this.#overwrite(...file)));
  }

  async close(): Promise<void> {
    const files = [...this.#open.values()];
    this.#open.clear();
    await Promise.allSettled(files.map((file) => file.close()));
  }

  /** Writes in place, because some file systems flush a file that is truncated and rewritten. */
  async #overwrite(name: string, note: Buffer): Promise<void> {
    const trailer = this.#trailer?.();
    const bytes = trailer ? Buffer.concat([note, trailer]) : note;
    const file = this.#open.get(name) ?? (await openOrCreate(join(this.#directory, name)));
    this.#open.set(name, file);
    await file.write(bytes, 0, bytes.length, 0);
  }
}

function openOrCreate(path: string): Promise<FileHandle> {
  return open(path, 'r+').catch(() => touch(path).then(() => open(path, 'r+')));
}

/** Keeps a data directory's commit note up to date in the background. */
export class CommitNote {
  #trailer: Buffer | undefined;
  #latest: EntryName | undefined;
  readonly #writers: readonly PacedWriter[];

  constructor(directory: string, clock: Clock) {
    const files = (names: string[]): NoteFiles =>
      new NoteFiles(directory, names, () => this.#trailer);
    this.#writers = [
      new PacedWriter(files(copyNames.slice(0, 1)), clock, pauseMs),
      new PacedWriter(files(copyNames.slice(1)), clock, sparePauseMs),
    ];
  }

  /** Records that all entries up to this one are committed. */
  committed(entry: EntryName): void {
    this.#latest = entry;
    for (const writer of this.#writers) writer.update(entry);
  }

  /** Stores a second record after the note. */
  useTrailer(trailer: Buffer): void {
    if (this.#trailer?.equals(trailer)) return;
    this.#trailer = trailer;
    if (this.#latest !== undefined) this.committed(this.#latest);
  }

  /** Writes any pending update immediately, and resolves when that is done. */
  async close(): Promise<void> {
    await Promise.all(this.#writers.map((writer) => writer.close()));
  }
}

/** Writes the latest entry to some of the note's files, at most once per interval. */
class PacedWriter {
  readonly #intervalMs: number;
  readonly #files: NoteFiles;
  readonly #clock: Clock;
  #unwritten: EntryName | undefined;
  #writing: Promise<void> | undefined;
  #pause: Timer | undefined;
  #writtenAt = Number.NEGATIVE_INFINITY;
  #openedAt = Number.NEGATIVE_INFINITY;
  #isClosed = false;

  constructor(files: NoteFiles, clock: Clock, intervalMs: number) {
    this.#files = files;
    this.#intervalMs = intervalMs;
    this.#clock = clock;
  }

  update(entry: EntryName): void {
    this.#unwritten = entry;
    if (this.#writing === undefined && this.#pause === undefined) this.#writeWhenDue();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#pause?.cancel();
    await this.#writing;
    await this.#write();
    await this.#files.close();
  }

  #writeWhenDue(): void {
    this.#writing = undefined;
    this.#pause = undefined;
    if (this.#unwritten === undefined || this.#isClosed) return;
    const waitMs = this.#writtenAt + this.#intervalMs - this.#clock.now();
    if (waitMs > 0) this.#pause = this.#clock.after(waitMs, () => this.#writeWhenDue());
    else this.#writing = this.#write().then(() => this.#writeWhenDue());
  }

  async #write(): Promise<void> {
    const entry = this.#unwritten;
    this.#unwritten = undefined;
    if (entry === undefined) return;
    this.#writtenAt = this.#clock.now();
    if (this.#writtenAt - this.#openedAt >= reopenMs) {
      this.#openedAt = this.#writtenAt;
      await this.#files.close();
    }
    await this.#files.write(entry);
  }
}
