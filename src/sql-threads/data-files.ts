import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

/*
 * A module may build a function or collation from a file that it reads while it loads. Like its
 * source, that file must be the same on every thread.
 */

/** The content of each file at startup, by path. All threads share its memory. */
export type DataFiles = Readonly<Record<string, Uint8Array>>;

const { openSync, readFileSync } = fs;

/** Runs `load`, and adds the files that it reads to `files`. */
export function recordingReads<Result>(
  files: Record<string, Uint8Array>,
  load: () => Promise<Result>,
): Promise<Result> {
  return interceptingReads(load, (path) => {
    const content = path in files ? undefined : contentOf(path);
    if (content === undefined) return undefined;
    const shared = new Uint8Array(new SharedArrayBuffer(content.length));
    shared.set(content);
    files[path] = shared;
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
    return recorded === undefined || contentOf(path)?.equals(recorded) ? undefined : recorded;
  });
}

/** Devices, pipes and the files of /proc have no size, and no content that could be kept. */
function contentOf(path: string): Buffer | undefined {
  try {
    const found = fs.statSync(path);
    if (!found.isFile() || found.size === 0) return undefined;
    const descriptor = openSync(path, 'r');
    try {
      return readFileSync(descriptor);
    } finally {
      fs.closeSync(descriptor);
    }
  } catch {
    return undefined;
  }
}

/** @param onRead returns the content to use in place of the file's, if any */
async function interceptingReads<Result>(
  load: () => Promise<Result>,
  onRead: (path: string) => Uint8Array | undefined,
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
      const recorded = isRead && typeof given === 'string' ? onRead(resolve(given)) : undefined;
      if (recorded === undefined) return Reflect.apply(original, self, values);
      if (answer === undefined) throw new Error(`${given} has changed, so restart the server`);
      const encoding = typeof options === 'string' ? values[1] : options?.encoding;
      const content = Buffer.from(recorded);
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
