import {
  closeSync,
  constants,
  fsyncSync,
  lstatSync,
  openSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { UsageError } from '../base/errors.ts';

/**
 * The size of a placeholder. The extension checks only this (see vfs.rs), so that it never reads the
 * file. No SQLite database has this size, because it is not a multiple of 512.
 */
const PLACEHOLDER_BYTES = 1000;

const heading = 'This file is a placeholder for a database in a dqlited cluster.\n';
const placeholder = `${`${heading}
It holds no data, so a copy of it is not a backup, and deleting it does not drop the database.

If a program reports "file is not a database", start the program with \`dqlited run\`. A program that
has its own copy of SQLite must also load the extension that \`dqlited run --print-extension\` names.
`.padEnd(PLACEHOLDER_BYTES - 1)}\n`;

/**
 * A path at which the program finds a database of the cluster. The path holds a placeholder, which
 * stays there for good, so that SQLite without the extension fails instead of creating a database.
 */
export class MappedFile {
  /** The path as the user wrote it. */
  readonly shown: string;
  /** The absolute path, without symbolic links. */
  readonly path: string;
  /** The absolute path with its symbolic links, which may change while the program runs. */
  readonly alias: string;
  readonly database: string;
  /** True once the program has opened the file through the extension. */
  wasOpened = false;
  #tracksReads = false;

  /** @throws UsageError if the path cannot be mapped */
  constructor(shown: string, database: string) {
    this.shown = shown;
    this.alias = isAbsolute(shown) ? shown : `${process.cwd()}/${shown}`;
    this.database = database;
    this.path = this.#explaining(() => resolved(shown));
    this.#explaining(() => this.#hasPlaceholder());
  }

  /** True if the placeholder has been read, which the extension never does. May miss reads. */
  get wasReadDirectly(): boolean {
    return this.#tracksReads && (this.#stat()?.atimeMs ?? 0) > 0;
  }

  /** True if the placeholder has been deleted or overwritten. */
  get isDisturbed(): boolean {
    return this.#stat()?.size !== PLACEHOLDER_BYTES;
  }

  /**
   * Creates the placeholder unless it exists.
   * @throws UsageError if the path holds data, or cannot be written
   */
  place(): void {
    this.#explaining(() => {
      if (this.#hasPlaceholder()) return;
      // Do not truncate: another `dqlited run` may be writing the same text to the same file.
      const file = openSync(this.path, constants.O_WRONLY | constants.O_CREAT);
      try {
        writeFileSync(file, placeholder);
        fsyncSync(file);
      } finally {
        closeSync(file);
      }
    });
    try {
      // Under `relatime`, a read updates the access time only if that is not after the last change.
      utimesSync(this.path, 0, statSync(this.path).mtime);
      this.#tracksReads = true;
    } catch {
      // The placeholder belongs to another user, or is on a read-only file system.
    }
  }

  /** Called when the extension opens the file. Throws like `place`. */
  opened(): void {
    this.wasOpened = true;
    if (this.isDisturbed) this.place();
  }

  #stat(): { readonly size: number; readonly atimeMs: number } | undefined {
    try {
      return statSync(this.path);
    } catch {
      return undefined;
    }
  }

  /** Returns false if the file is missing or empty, and throws if it holds anything else. */
  #hasPlaceholder(): boolean {
    const { database, path, shown } = this;
    const found = statSync(path, { throwIfNoEntry: false });
    if (found?.isFile() === false)
      throw new UsageError(`cannot map ${shown}: it is not a regular file`);
    const size = found?.size ?? 0;
    if (size === PLACEHOLDER_BYTES && readFileSync(path, 'utf8').startsWith(heading)) return true;
    if (size > 0) {
      throw new UsageError(
        `${shown} has data, which dqlited run never overwrites: copy it to the cluster with \`dqlited import ${database} ${shown}\`, and then move the file away`,
      );
    }
    if ((statSync(`${path}-wal`, { throwIfNoEntry: false })?.size ?? 0) > 0) {
      throw new UsageError(
        `${shown}-wal may hold data of a local database: move it along with that database, which \`dqlited import\` copies to the cluster`,
      );
    }
    return false;
  }

  #explaining<Result>(work: () => Result): Result {
    try {
      return work();
    } catch (cause) {
      if (cause instanceof UsageError) throw cause;
      const { code, message } = cause as NodeJS.ErrnoException;
      const reason = code === 'ENOENT' ? 'its directory does not exist' : message;
      throw new UsageError(`cannot map ${this.shown}: ${reason}`, { cause });
    }
  }
}

/** Resolves all symbolic links in a path whose last component may not exist yet. */
function resolved(path: string): string {
  if (statSync(path, { throwIfNoEntry: false }) !== undefined) return realpathSync.native(path);
  const directory = realpathSync.native(dirname(path));
  if (lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() !== true)
    return join(directory, basename(path));
  const target = readlinkSync(path);
  return resolved(isAbsolute(target) ? target : `${directory}/${target}`);
}
