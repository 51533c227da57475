import { basename } from 'node:path';
import { nullLogger } from '../../src/base/logger.ts';
import { readWhole, writeWhole } from '../../src/storage/disk/disk.ts';
import { Space } from '../../src/storage/disk/space.ts';
import { DiskFullError } from '../../src/storage/errors.ts';
import { encodeBatch, encodeBatchHeader } from '../../src/storage/log/segment.ts';
import { scanSegment } from '../../src/storage/log/segment-reader.ts';
import { MemoryDisk } from './memory-disk.ts';
import { entry } from './store-support.ts';

export const directory = '/data';
export const full = new DiskFullError(directory, undefined);
export const broken = Object.assign(new Error('the disk is broken'), { code: 'EROFS' });

/** Lets everything on an in-memory disk run as far as it can. */
export const turn = () => new Promise(setImmediate);

/** Closed segments have short names here, such as `1-3`. */
export const pathOf = (name: string) =>
  `${directory}/${/^\d+-\d+$/.test(name) ? name.replace(/\d+/g, (n) => n.padStart(16, '0')) : name}`;
const nameOf = (path: string) => basename(path).replace(/\b0+(?=\d)/g, '');

/** Returns the entries from `first` to `last`, each of which takes 24 bytes in a batch. */
export const entries = (first: number, last: number) =>
  Array.from({ length: last - first + 1 }, (_, at) => entry(first + at, 1, 8));

/** Encodes a segment. Each part is a batch, or raw bytes. */
export const segmentOf = (...parts) =>
  Buffer.concat([
    Buffer.of(1, 0, 0, 0, 0, 0, 0, 0),
    ...parts.map((part) => (Array.isArray(part) ? encodeBatch(part) : part)),
  ]);

/** Encodes a segment as the log writes it, with a stamp in the first batch. */
export function stampedSegmentOf(first, ...rest): Buffer {
  const batch = encodeBatch(first);
  encodeBatchHeader(first, batch.readUInt32LE(4), batch, true);
  return segmentOf(batch, ...rest);
}

export function flipped(bytes: Buffer, at = bytes.length - 1): Buffer {
  return Buffer.from(bytes).fill(bytes[at] ^ 1, at, at + 1);
}

/** Returns an in-memory disk with these files, whose operations can be seen, failed and delayed. */
export async function tracedDisk(files: Record<string, Buffer> = {}) {
  const memory = new MemoryDisk([directory]);
  const changes: string[] = [];
  const hooks = new Map<string, (() => unknown)[]>();
  const run = async (method: string, paths: string[], work) => {
    const operation = [method, ...paths.map(nameOf)].join(' ');
    await hooks.get(operation)?.shift()?.();
    const result = await work();
    if (!/^(open|close|read|list)/.test(method)) changes.push(operation);
    return result;
  };
  const opening = (method: string) => async (path: string) => {
    const file = await run(method, [path], () => memory[method](path));
    traced.openFiles++;
    const calls = ['read', 'write', 'writeDurably', 'sync', 'truncate', 'close'].map((call) => [
      call,
      (...args) => {
        if (call === 'close') traced.openFiles--;
        return run(call, [path], () => file[call](...args));
      },
    ]);
    return { ...file, ...Object.fromEntries(calls) };
  };
  /** Runs `hook` before the next such operation, as in `remove open-1`. */
  const before = (operation: string, hook: () => unknown) =>
    void hooks.set(operation, [...(hooks.get(operation) ?? []), hook]);
  const atOnce = { after: (_, retry) => ({ cancel() {}, timer: setImmediate(retry) }) };
  const traced = {
    directory,
    openFiles: 0,
    space: new Space(atOnce, nullLogger),
    disk: {
      openForReading: opening('openForReading'),
      openForWriting: opening('openForWriting'),
      openLog: opening('openLog'),
      create: opening('create'),
      allocate: memory.allocate,
      list: (path) => run('list', [], () => memory.list(path)),
      rename: (from, to) => run('rename', [from, to], () => memory.rename(from, to)),
      remove: (path) => run('remove', [path], () => memory.remove(path)),
      syncDirectory: (path) => run('syncDirectory', [], () => memory.syncDirectory(path)),
    },
    before,
    fail: (operation: string, error: Error = broken) =>
      before(operation, () => Promise.reject(error)),
    /** Delays the next such operation until the returned function is called. */
    hold(operation: string) {
      let resume: () => void;
      const resumed = new Promise<void>((resolve) => {
        resume = resolve;
      });
      before(operation, () => resumed);
      return resume;
    },
    /** Returns the modifications since the last call. */
    changes: () => changes.splice(0),
    isDurable: () => memory.isDurable,
    /**
     * Returns the distinct listings, such as `1-3 4-6`, that a power cut during `work` could leave,
     * without temporary files. A `?` marks a file that does not have its final content.
     */
    async powerCutsDuring(work: () => unknown): Promise<Set<string>> {
      const states = await memory.powerCutsDuring(directory, work);
      const final = states.at(-1);
      const describe = ([name, bytes]) =>
        nameOf(name) + (bytes.equals(final[name] ?? bytes) ? '' : '?');
      const listings = states.map((state) => Object.entries(state).map(describe).sort());
      return new Set(listings.map((names) => names.filter((name) => !/^tmp/.test(name)).join(' ')));
    },
    names: async () => (await memory.list(directory)).map(nameOf).sort(),
    read: (name: string) => readWhole(memory, pathOf(name)),
    size: (name: string) => memory.openNow(pathOf(name)).sizeBytes,
    lose: (name: string) => memory.remove(pathOf(name)),
    damage: (name: string) => memory.damage(pathOf(name), (bytes) => flipped(bytes)),
    /** Returns a segment's batches, followed by the way in which it ends. */
    async batches(name: string, first = 1) {
      const found = [];
      const file = memory.openNow(pathOf(name));
      const { end } = await scanSegment(file, first, (batch) => void found.push(batch.entries));
      return [...found, end.kind];
    },
  };
  for (const [name, bytes] of Object.entries(files)) await writeWhole(memory, pathOf(name), bytes);
  await memory.syncDirectory(directory);
  return traced;
}
