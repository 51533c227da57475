import { createHash, randomUUID } from 'node:crypto';
import { mkdir, open, readdir, readFile, rename, rm, rmdir, stat } from 'node:fs/promises';
import { dirname, join, relative, sep } from 'node:path';
import { keepOwner } from '../../storage/disk/node-disk.ts';
import { codeOf } from './error-code.ts';
import type { ObjectStore, StoredObject } from './object-store.ts';

/**
 * The name prefix of files that are still being written. A crash may leave them behind, but they
 * are never read.
 */
const temporaryPrefix = '.unfinished-';

/**
 * Stores objects as files under a directory, which several machines can share if they all mount it.
 */
export class DirectoryStore implements ObjectStore {
  readonly isFree = true;
  readonly #root: string;

  /** @param root an absolute path */
  constructor(root: string) {
    this.#root = root;
  }

  async *list(directory: string, after = ''): AsyncGenerator<string> {
    const found = await readdir(join(this.#root, directory), { withFileTypes: true }).catch(
      ifMissing,
    );
    const names = (found ?? [])
      .filter(({ name }) => !name.startsWith('.'))
      .map((one) => (one.isDirectory() ? `${one.name}/` : one.name))
      .filter((name) => name > after);
    yield* names.sort((a, b) => (a < b ? -1 : 1));
  }

  async sizeOf(directory: string): Promise<number> {
    let bytes = 0;
    for await (const name of this.list(directory)) {
      const path = join(directory, name);
      if (name.endsWith('/')) bytes += await this.sizeOf(path);
      else bytes += (await stat(join(this.#root, path)).catch(ifMissing))?.size ?? 0;
    }
    return bytes;
  }

  async get(name: string): Promise<StoredObject | undefined> {
    const bytes = await readFile(join(this.#root, name)).catch(ifMissing);
    if (bytes === undefined) return undefined;
    return {
      bytes,
      // Only the lease's readers need the tag, and hashing every object would slow down a restore.
      get tag() {
        return tagOf(bytes);
      },
    };
  }

  async put(name: string, bytes: Buffer): Promise<void> {
    const path = join(this.#root, name);
    const directory = dirname(path);
    await this.#create(directory);
    const temporary = join(directory, `${temporaryPrefix}${randomUUID()}`);
    try {
      const file = await open(temporary, 'wx', 0o600);
      try {
        await keepOwner(temporary, file.fd);
        await file.writeFile(bytes);
        await file.datasync();
      } finally {
        await file.close();
      }
      await rename(temporary, path);
    } catch (error) {
      await rm(temporary, { force: true });
      throw error;
    }
    await syncDirectory(directory);
  }

  /**
   * The compare-and-swap is not atomic, so two servers racing here can both succeed. Callers must
   * tolerate that (see writer-lease.ts).
   */
  async replace(
    name: string,
    bytes: Buffer,
    expected: string | undefined,
  ): Promise<string | undefined> {
    if ((await this.get(name))?.tag !== expected) return undefined;
    await this.put(name, bytes);
    return tagOf(bytes);
  }

  async remove(name: string): Promise<void> {
    await rm(join(this.#root, name), { force: true });
    // Remove directories that are now empty, to match a bucket, where a prefix disappears with its
    // last object. A concurrent write into such a directory fails and is retried.
    for (let directory = dirname(name); directory.includes('/'); directory = dirname(directory)) {
      try {
        await rmdir(join(this.#root, directory));
      } catch {
        return;
      }
    }
  }

  async removeUnfinished(directory: string, beforeMs: number): Promise<void> {
    const found = await readdir(join(this.#root, directory), { withFileTypes: true }).catch(
      ifMissing,
    );
    for (const one of found ?? []) {
      const name = `${directory}/${one.name}`;
      if (one.isDirectory()) await this.removeUnfinished(name, beforeMs);
      if (!one.name.startsWith(temporaryPrefix)) continue;
      const stats = await stat(join(this.#root, name)).catch(ifMissing);
      if (stats !== undefined && stats.mtimeMs < beforeMs) await this.remove(name);
    }
  }

  /** Creates the missing directories of a path. Those below the root get their parent's owner. */
  async #create(directory: string): Promise<void> {
    const first = await mkdir(directory, { recursive: true, mode: 0o700 });
    if (first === undefined) return;
    let path = this.#root;
    for (const name of relative(path, directory).split(sep).filter(Boolean)) {
      path = join(path, name);
      if (path.length >= first.length) await keepOwner(path);
    }
  }
}

function tagOf(bytes: Buffer): string {
  return createHash('sha256').update(bytes).digest('hex');
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r');
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}

function ifMissing(error: unknown): undefined {
  if (codeOf(error) !== 'ENOENT') throw error;
}
