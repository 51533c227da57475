import {
  closeSync,
  constants,
  fchmodSync,
  fchownSync,
  fstatSync,
  fsyncSync,
  lstatSync,
  openSync,
  readlinkSync,
  realpathSync,
  type Stats,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { UsageError } from '../base/errors.ts';
import { pathOfDescriptor } from '../runtime/native/linux-system.ts';

/**
 * The size of a placeholder. We check only this, here and in vfs.rs, so that any read of the file is
 * somebody else's. No SQLite database has this size, because it is not a multiple of 512.
 */
const placeholderBytes = 1000;

/** Opens a directory without the right to list it. Node.js does not define this flag. */
const oPath = 0o10000000;

const placeholder = `${`This file is a placeholder for a database in a dqlited cluster.

It holds no data, so a copy of it is not a backup, and deleting it does not drop the database.

If a program reports "file is not a database", start the program with \`dqlited run\`. If the error
persists, the program has its own copy of SQLite, and must load the extension that
\`dqlited run --print-extension\` names.
`.padEnd(placeholderBytes - 1)}\n`;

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
  /** The placeholder as it was last seen. A restored one gets the same owner and mode. */
  #intact: Stats | undefined;

  /** @throws UsageError if the path cannot be mapped */
  constructor(shown: string, database: string) {
    this.shown = shown;
    this.alias = isAbsolute(shown) ? shown : `${process.cwd()}/${shown}`;
    this.database = database;
    this.path = this.#explaining(() => resolved(shown));
    this.#explaining(() => this.#hasPlaceholder());
    if (/[*?]/.test(basename(shown)) && this.#stat() === undefined) {
      throw new UsageError(
        `cannot map ${shown}: patterns are not supported, so give each file a --map of its own. If that really is the file's name, create it as an empty file first`,
      );
    }
  }

  /** True if the placeholder has been deleted or overwritten. */
  get isDisturbed(): boolean {
    const found = this.#stat();
    if (found?.size !== placeholderBytes) return true;
    this.#intact = found;
    return false;
  }

  /** Returns true if the placeholder is the file with these numbers. */
  isAt(device: bigint, inode: bigint): boolean {
    const found = this.#explaining(() => lstatSync(this.path, { bigint: true }));
    return found.dev === device && found.ino === inode;
  }

  /**
   * Creates the placeholder unless it exists.
   * @throws UsageError if the path holds data, or cannot be written
   */
  place(): void {
    this.#explaining(() => {
      if (!this.#hasPlaceholder()) this.#write();
    });
  }

  /** Called when the extension opens the file. Throws like `place`. */
  opened(): void {
    this.wasOpened = true;
    if (this.isDisturbed) this.place();
  }

  /** Root may be writing in a directory that another user controls, so no symbolic link is followed. */
  #write(): void {
    const { O_CREAT, O_DIRECTORY, O_EXCL, O_NOFOLLOW, O_WRONLY } = constants;
    const directory = openSync(dirname(this.path), oPath | O_DIRECTORY);
    let file: number | undefined;
    try {
      const pinned = pathOfDescriptor(directory);
      if (readlinkSync(pinned) !== dirname(this.path)) throw new Error('its directory has moved');
      const path = `${pinned}/${basename(this.path)}`;
      file = openUnlessPresent(path, O_WRONLY | O_CREAT | O_EXCL);
      if (file !== undefined) this.#setPermissions(file, fstatSync(directory));
      // Do not truncate: another `dqlited run` may be writing the same text to the same file.
      file ??= openSync(path, O_WRONLY | O_NOFOLLOW);
      writeFileSync(file, placeholder);
      fsyncSync(file);
    } finally {
      closeSync(directory);
      if (file !== undefined) closeSync(file);
    }
  }

  /** A server that starts as root would have created its database as the owner of the directory. */
  #setPermissions(file: number, directory: Stats): void {
    const { gid, uid } = this.#intact ?? directory;
    try {
      if (this.#intact !== undefined) fchmodSync(file, this.#intact.mode & 0o666);
      if (process.geteuid?.() === 0) fchownSync(file, uid, gid);
    } catch {
      // Not every file system has owners, and root lacks this right in some containers.
    }
  }

  #stat(): Stats | undefined {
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
    if (size === placeholderBytes) {
      this.#intact = found;
      return true;
    }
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
      const reason =
        code === 'ENOENT' ? 'its directory does not exist' : message.replace(/, open '.*/s, '');
      throw new UsageError(`cannot map ${this.shown}: ${reason}`, { cause });
    }
  }
}

function openUnlessPresent(path: string, flags: number): number | undefined {
  try {
    return openSync(path, flags);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return undefined;
    throw error;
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
