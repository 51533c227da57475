import {
  accessSync,
  chmodSync,
  constants,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';

/** Such a path needs no quoting in LD_PRELOAD, or in the options of any runtime. */
const plainPath = /^[\w./@+-]+$/;
/** This leaves room for the name of a Unix socket. */
const maxParentLength = 78;

const others = { read: 0o004, search: 0o001 } as const;

/** The temporary directory through which the program's processes reach `dqlited run`. */
export class RunDirectory {
  readonly path: string;
  /** Only root can start processes that run as other users. */
  readonly #hasGuests = process.geteuid?.() === 0;

  /** Only this user can enter the directory until `open` is called. */
  constructor() {
    const preferred = resolve(tmpdir());
    const isUsable =
      plainPath.test(preferred) && preferred.length <= maxParentLength && existsSync(preferred);
    const parents = isUsable ? [preferred] : ['/tmp'];
    if (isUsable && this.#hasGuests && !isPublic(preferred, others.search)) parents.unshift('/tmp');
    this.path = createIn(parents);
  }

  /** Lets other users reach the files whose own modes allow that. */
  open(): void {
    chmodSync(this.path, 0o711);
  }

  /** Returns a plain path to `file`, or to a copy of it, that every process of the program can read. */
  share(file: string): string {
    return this.#isHidden(file) ? this.copy(file) : this.#plainPathTo(file);
  }

  /** Like `share`, but does not copy to a file system from which no code can be loaded. */
  shareLibrary(file: string): string {
    const copy = this.#isHidden(file) ? this.copy(file) : undefined;
    return copy !== undefined && isExecutable(copy) ? copy : this.#plainPathTo(file);
  }

  #isHidden(file: string): boolean {
    return this.#hasGuests && !isPublic(file, others.read);
  }

  #plainPathTo(file: string): string {
    if (plainPath.test(file)) return file;
    const link = join(this.path, basename(file));
    symlinkSync(file, link);
    return link;
  }

  /** Copies `file` to a directory of its own, and returns the path of the copy. */
  copy(file: string): string {
    const directory = join(this.path, `${basename(file)}.d`);
    const copy = join(directory, basename(file));
    mkdirSync(directory);
    copyFileSync(file, copy);
    for (const path of [copy, directory]) chmodSync(path, 0o755);
    return copy;
  }

  remove(): void {
    rmSync(this.path, { recursive: true, force: true });
  }
}

function createIn([parent = '/tmp', ...rest]: readonly string[]): string {
  try {
    return mkdtempSync(join(parent, 'dqlited-run-'));
  } catch (error) {
    if (rest.length === 0) throw error;
    return createIn(rest);
  }
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/** Returns true if every user can reach `path`, and has the permission `bit` on it. */
function isPublic(path: string, bit: number): boolean {
  if ((statSync(path).mode & bit) === 0) return false;
  const parents = new Set([dirname(path), dirname(realpathSync(path))]);
  return path === '/' || [...parents].every((parent) => isPublic(parent, others.search));
}
