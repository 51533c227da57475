import { createHash } from 'node:crypto';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

/*
 * A module may build a function or collation from a file that it reads while it loads. Like its
 * source, that file must be the same on every thread.
 */

/** A file as it was at startup. */
export interface DataFile {
  readonly digest: string;
  /** Kept only if a module has read the whole file at once. All threads share its memory. */
  readonly content?: Uint8Array;
}

/** Keyed by path. */
export type DataFiles = Readonly<Record<string, DataFile>>;

const { openSync, readFileSync } = fs;
const chunkBytes = 1024 * 1024;

/** Runs `load`, and adds the files that it reads to `files`. */
export function recordingReads<Result>(
  files: Record<string, DataFile>,
  load: () => Promise<Result>,
): Promise<Result> {
  return interceptingReads(load, (path, isWhole) => {
    const known = files[path];
    if (known !== undefined && (known.content !== undefined || !isWhole)) return undefined;
    const file = withFile(path, isWhole ? contentOf : (open) => ({ digest: digestOf(open) }));
    if (file !== undefined) files[path] = file;
    return undefined;
  });
}

/** Runs `load`, which gets the recorded content of each file, or else an error. */
export function repeatingReads<Result>(
  files: DataFiles,
  load: () => Promise<Result>,
): Promise<Result> {
  return interceptingReads(load, (path) => {
    const recorded = files[path];
    return recorded && withFile(path, digestOf) !== recorded.digest ? recorded : undefined;
  });
}

/** Devices, pipes and the files of /proc have no size, and no content that could be compared. */
function withFile<Result>(path: string, use: (descriptor: number) => Result): Result | undefined {
  try {
    const found = fs.statSync(path);
    if (!found.isFile() || found.size === 0) return undefined;
    const descriptor = openSync(path, 'r');
    try {
      return use(descriptor);
    } finally {
      fs.closeSync(descriptor);
    }
  } catch {
    return undefined;
  }
}

function contentOf(descriptor: number): DataFile {
  const bytes = readFileSync(descriptor);
  const content = new Uint8Array(new SharedArrayBuffer(bytes.length));
  content.set(bytes);
  return { digest: createHash('sha256').update(bytes).digest('hex'), content };
}

function digestOf(descriptor: number): string {
  const hash = createHash('sha256');
  const chunk = Buffer.allocUnsafe(chunkBytes);
  for (
    let length = fs.readSync(descriptor, chunk);
    length > 0;
    length = fs.readSync(descriptor, chunk)
  )
    hash.update(chunk.subarray(0, length));
  return hash.digest('hex');
}

/** @param onRead returns the record of a file that has changed since */
async function interceptingReads<Result>(
  load: () => Promise<Result>,
  onRead: (path: string, isWhole: boolean) => DataFile | undefined,
): Promise<Result> {
  // Only the usual ways to read a whole file are answered. The others refuse a file that has changed.
  const readers: [object, string, ((content: Buffer | string) => unknown)?][] = [
    [fs, 'readFileSync', (content) => content],
    [fs.promises, 'readFile', (content) => Promise.resolve(content)],
    [fs, 'readFile'],
    [fs, 'open'],
    [fs, 'openSync'],
    [fs.promises, 'open'],
  ];
  const undoings = readers.map(([holder, name, answer]) => {
    const original = Reflect.get(holder, name);
    const apply = (_: unknown, self: unknown, values: unknown[]): unknown => {
      const [file, options = 'r'] = values as [unknown, string | { encoding?: string } | null];
      const isRead = name.startsWith('read') || options === 'r' || typeof options === 'function';
      const given = file instanceof URL ? fileURLToPath(file) : file;
      const recorded =
        isRead && typeof given === 'string'
          ? onRead(resolve(given), answer !== undefined)
          : undefined;
      if (recorded === undefined) return Reflect.apply(original, self, values);
      if (answer === undefined || recorded.content === undefined)
        throw new Error(`${given} has changed, so restart the server`);
      const encoding = typeof options === 'string' ? values[1] : options?.encoding;
      const content = Buffer.from(recorded.content);
      return answer(encoding ? content.toString(encoding as BufferEncoding) : content);
    };
    Reflect.set(holder, name, new Proxy(original, { apply }));
    return () => Reflect.set(holder, name, original);
  });
  syncBuiltinESMExports();
  try {
    return await load();
  } finally {
    for (const undo of undoings) undo();
    syncBuiltinESMExports();
  }
}
