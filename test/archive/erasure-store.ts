import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import type { Test } from 'tap';
import type { ArchiveLocation } from '../../src/archive/format/archive-location.ts';
import { findArchive } from '../../src/archive/format/find-archive.ts';
import { readKeyring } from '../../src/archive/format/keyring.ts';
import { DirectoryStore } from '../../src/archive/store/directory-store.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { MockBucket, mockEnvironment } from './mock-bucket.ts';
import { directoryPlace } from './restored.ts';

// biome-ignore lint/style/noProcessEnv: daemons that the test starts find the credentials there
Object.assign(process.env, mockEnvironment);

/** Returns every file below a directory, including hidden ones, by relative path. */
export function filesIn(directory: string): Map<string, Buffer> {
  const files = new Map<string, Buffer>();
  for (const one of readdirSync(directory, { recursive: true, withFileTypes: true })) {
    const path = join(one.parentPath, one.name);
    try {
      if (one.isFile()) files.set(relative(directory, path), readFileSync(path));
    } catch (error) {
      if (error.code !== 'ENOENT') throw error;
    }
  }
  return files;
}

/** The storage of an archive, which a test can search, copy, and make fail. */
export class ErasureStore {
  readonly location: ArchiveLocation;
  readonly bucket: MockBucket | undefined;

  static async create(t: Test, isBucket: boolean, keyFile?: string): Promise<ErasureStore> {
    const bucket = isBucket ? await MockBucket.start(t) : undefined;
    const place = bucket?.location ?? directoryPlace(await temporaryDirectory(t));
    return new ErasureStore({ ...place, keyFile }, bucket);
  }

  private constructor(location: ArchiveLocation, bucket: MockBucket | undefined) {
    this.location = location;
    this.bucket = bucket;
  }

  get #access(): string[] {
    const { endpoint, keyFile } = this.location;
    return [
      ...(endpoint ? ['--backup-endpoint', endpoint] : []),
      ...(keyFile ? ['--backup-key-file', keyFile] : []),
    ];
  }

  get serverFlags(): string[] {
    return ['--backup-to', this.location.to, '--backup-interval', '100ms', ...this.#access];
  }

  /** Runs a command that reads the archive. */
  run(...args: string[]): ReturnType<typeof dqlited> {
    return dqlited([...args, '--from', this.location.to, ...this.#access], mockEnvironment);
  }

  archive(): ReturnType<typeof findArchive> {
    return findArchive(this.location, undefined);
  }

  objects(): Map<string, Buffer> {
    if (this.bucket === undefined) return filesIn(this.location.to);
    return new Map([...this.bucket.objects].map(([key, bytes]) => [key.slice(5), bytes]));
  }

  put(name: string, bytes: Buffer): void {
    if (this.bucket) this.bucket.objects.set(`path/${name}`, bytes);
    else {
      mkdirSync(dirname(join(this.location.to, name)), { recursive: true });
      writeFileSync(join(this.location.to, name), bytes);
    }
  }

  async copy(t: Test, objects = this.objects()): Promise<ErasureStore> {
    const copy = await ErasureStore.create(t, this.bucket !== undefined, this.location.keyFile);
    for (const [name, bytes] of objects) copy.put(name, bytes);
    return copy;
  }

  /** Returns the names of the objects that hold a text once they are decrypted and unpacked. */
  async holdersOf(text: string): Promise<string[]> {
    const keyring = readKeyring(this.location.keyFile);
    const found = [];
    for (const [name, bytes] of this.objects()) {
      const { content } = await keyring.open(name, bytes).catch(() => ({ content: bytes }));
      if (content.includes(text)) found.push(name);
    }
    return found;
  }

  /** Runs a command that can make only so many changes to the store, as if it were killed then. */
  async runUntilChange(count: number, ...args: string[]): ReturnType<typeof dqlited> {
    let changes = 0;
    const { prototype } = DirectoryStore;
    const { put, remove } = prototype;
    const limited = (change) =>
      async function (this: DirectoryStore, ...given) {
        if (++changes > count) throw new Error('killed');
        return change.apply(this, given);
      };
    Object.assign(prototype, { put: limited(put), remove: limited(remove) });
    if (this.bucket) {
      this.bucket.intercept = ({ fail, method }) =>
        method !== 'GET' && ++changes > count && fail(403, 'AccessDenied');
    }
    try {
      return await this.run(...args).catch((error) => ({ code: 137, out: '', err: error.message }));
    } finally {
      Object.assign(prototype, { put, remove });
      if (this.bucket) this.bucket.intercept = () => false;
    }
  }
}
