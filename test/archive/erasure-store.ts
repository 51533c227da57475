import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import type { Test } from 'tap';
import { Archive } from '../../src/archive/format/archive.ts';
import type { ArchiveLocation } from '../../src/archive/format/archive-location.ts';
import { findArchive } from '../../src/archive/format/find-archive.ts';
import { readKeyring } from '../../src/archive/format/keyring.ts';
import { DirectoryStore } from '../../src/archive/store/directory-store.ts';
import type { ObjectStore } from '../../src/archive/store/object-store.ts';
import { dqlited } from '../support/command-line.ts';
import { program, temporaryDirectory } from '../support/daemon.ts';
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

/** The objects of an archive at one moment, by name. */
export type Objects = ReadonlyMap<string, Buffer>;

/** Tells the requests of a command from those of the servers. */
const commandEnvironment = { ...mockEnvironment, AWS_ACCESS_KEY_ID: 'command' };

/** The storage of an archive, which a test can search, copy, and make fail. */
export class ErasureStore {
  readonly location: ArchiveLocation;
  readonly bucket: MockBucket | undefined;
  /** Set for a copy, whose lease nobody renews, so that an erasure needs --cluster-gone. */
  isClusterGone = false;

  static async create(t: Test, isBucket: boolean, keyFile?: string): Promise<ErasureStore> {
    const bucket = isBucket ? await MockBucket.start(t) : undefined;
    if (bucket) bucket.pageSize = 1000;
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
    return dqlited(this.#commandLine(args), commandEnvironment);
  }

  #commandLine(args: readonly string[]): string[] {
    const gone = this.isClusterGone && args[1] === 'erase' ? ['--cluster-gone'] : [];
    return [...args, ...gone, '--from', this.location.to, ...this.#access];
  }

  archive(): ReturnType<typeof findArchive> {
    return findArchive(this.location, undefined);
  }

  /** Returns a read-only archive of these objects, which is much faster than a copy. */
  archiveOf(objects: Objects, onRead = (_name: string): void => {}): Archive {
    const names = [...objects.keys()].filter((name) => !name.includes('/.'));
    const store: Pick<ObjectStore, 'get' | 'list'> = {
      async get(name) {
        onRead(name);
        return objects.has(name) ? { bytes: Buffer.from(objects.get(name)), tag: '' } : undefined;
      },
      async *list(directory, after = '') {
        const below = names.filter((name) => name.startsWith(`${directory}/`));
        const own = below.map((name) => name.slice(directory.length + 1).replace(/\/.*/, '/'));
        yield* [...new Set(own)].sort().filter((name) => name > after);
      },
    };
    const keyring = readKeyring(this.location.keyFile);
    return new Archive(store as ObjectStore, names[0].split('/')[0], keyring);
  }

  objects(): Objects {
    if (this.bucket === undefined) return filesIn(this.location.to);
    return new Map([...this.bucket.objects].map(([key, bytes]) => [key.slice(5), bytes]));
  }

  put(name: string, bytes: Buffer): void {
    if (this.bucket) this.bucket.objects.set(`path/${name}`, bytes);
    else {
      const path = join(this.location.to, name);
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, bytes);
      // A new temporary file would pass for a write in progress.
      utimesSync(path, 0, 0);
    }
  }

  async copy(t: Test, objects = this.objects()): Promise<ErasureStore> {
    const copy = await ErasureStore.create(t, this.bucket !== undefined, this.location.keyFile);
    for (const [name, bytes] of objects) copy.put(name, bytes);
    copy.isClusterGone = true;
    return copy;
  }

  /** Returns the objects, decrypted and unpacked. */
  async contents(objects = this.objects()): Promise<Objects> {
    const keyring = readKeyring(this.location.keyFile);
    const found = new Map<string, Buffer>();
    for (const [name, bytes] of objects) {
      const { content } = await keyring.open(name, bytes).catch(() => ({ content: bytes }));
      found.set(name, content);
    }
    return found;
  }

  /** Returns the names of the objects whose contents hold a text. */
  async holdersOf(text: string, objects = this.objects()): Promise<string[]> {
    const contents = await this.contents(objects);
    return [...contents.keys()].filter((name) => contents.get(name).includes(text));
  }

  /**
   * Runs a command, and calls `mayChange` before each of its changes to the store, with the number
   * of earlier ones. If that returns false, the command fails there, as if it were killed.
   */
  async runWatched(
    mayChange: (count: number) => unknown,
    ...args: string[]
  ): ReturnType<typeof dqlited> {
    let count = 0;
    const isKilled = async (): Promise<boolean> => (await mayChange(count++)) === false;
    const { prototype } = DirectoryStore;
    const { put, remove } = prototype;
    const watched = (change) =>
      async function (this: DirectoryStore, ...given) {
        if (await isKilled()) throw new Error('killed');
        return change.apply(this, given);
      };
    Object.assign(prototype, { put: watched(put), remove: watched(remove) });
    if (this.bucket) {
      this.bucket.intercept = async ({ fail, headers, method }) => {
        const isChange = method !== 'GET' && headers.authorization.includes('=command/');
        return isChange && (await isKilled()) && fail(403, 'AccessDenied');
      };
    }
    try {
      return await this.run(...args).catch((error) => ({ code: 137, out: '', err: error.message }));
    } finally {
      Object.assign(prototype, { put, remove });
      if (this.bucket) this.bucket.intercept = () => false;
    }
  }

  /**
   * Runs a command as a process, which gets SIGKILL during the change to the store that follows
   * `count` others. Returns the signal that has ended it.
   */
  async runKilled(count: number, ...args: string[]): Promise<string | null> {
    const preload = join(import.meta.dirname, 'kill-at-change.cjs');
    const all = ['--require', preload, program, ...this.#commandLine(args)];
    const env = { ...commandEnvironment, KILL_AT_CHANGE: String(count) };
    const child = spawn(process.execPath, all, { env, stdio: 'ignore' });
    let seen = 0;
    if (this.bucket) {
      this.bucket.intercept = async ({ method }) => {
        if (method !== 'GET' && seen++ === count) child.kill('SIGKILL');
      };
    }
    const [, signal] = await once(child, 'exit');
    if (this.bucket) this.bucket.intercept = () => false;
    return signal;
  }
}

/** Returns how many changes to the store it takes to accept an erasure in so many timelines. */
export function changesToAccept(timelineCount: number): number {
  return timelineCount + 2;
}
