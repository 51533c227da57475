import type { FiledDatabase } from '../../pages/checkpoint-port.ts';
import { beginChangedPages } from '../../protocol/page-changes.ts';
import { headOf, headOfDatabase, snapshotBytes } from '../../protocol/snapshot-content.ts';
import type { SnapshotData } from '../../raft/types.ts';
import { checkpointBlockBytes, tablePages } from './format.ts';
import type { StoredDatabase } from './generation.ts';
import type { GenerationReader } from './generation-reader.ts';

/** Read at a time: 1 MiB. */
const slicePages = 256;

/** How `checkpointData` reads a checkpoint. */
export interface CheckpointSource {
  readonly path: string;
  readonly reader: GenerationReader;
  /** Keeps the pages in the file for the state machine. Returns what it calls when it does not need them any more. */
  readonly hold: () => () => void;
  /** Called when a page cannot be read. */
  readonly failed: (error: unknown) => Promise<void>;
}

/** A checkpoint as a snapshot. `changesSince` gives everything, because nobody knows what the reader has. */
export function checkpointData({ failed, hold, path, reader }: CheckpointSource): SnapshotData {
  const databases = [...reader.databases];
  return {
    sizeBytes: snapshotBytes(databases),
    chunks: () => reporting(content(reader), failed),
    changesSince: () => reporting(list(reader), failed),
    holdFile: () => ({ path, databases: databases.map(filed), release: hold() }),
    release: () => reader.release(),
  };
}

/** The places are in shared memory: other threads need no copy. */
function filed({ name, pageCount, places: known, tables }: StoredDatabase): FiledDatabase {
  if (known !== undefined) return { name, pageCount, places: known.subarray(0, 2 * pageCount) };
  const places = new Uint32Array(new SharedArrayBuffer(8 * pageCount));
  for (const [i, { entries }] of tables.entries()) {
    const at = 2 * i * tablePages;
    places.set(entries.subarray(0, places.length - at), at);
  }
  return { name, pageCount, places };
}

/** The format that other servers understand. */
async function* content(reader: GenerationReader): AsyncGenerator<Uint8Array> {
  const databases = [...reader.databases];
  yield headOf(databases.length);
  for (const database of databases) {
    const { pageCount } = database;
    yield headOfDatabase(database);
    for (let first = 1; first <= pageCount; first += slicePages) {
      const count = Math.min(slicePages, pageCount - first + 1);
      const slice = Buffer.allocUnsafe(count * checkpointBlockBytes);
      await reader.readPages(database, first, slice);
      yield slice;
    }
  }
}

/** The format of protocol/page-changes.ts, which is read faster. */
async function* list(reader: GenerationReader): AsyncGenerator<Uint8Array> {
  for (const database of reader.databases) {
    const { name, pageCount } = database;
    for await (const pages of reader.pagesInFileOrder(database)) {
      const numbers = pages.map(({ number }) => number);
      const { bytes, contentAt } = beginChangedPages({ name, pageCount, isNew: true }, numbers);
      for (const [i, page] of pages.entries()) {
        bytes.set(page.content, contentAt + i * checkpointBlockBytes);
      }
      yield bytes;
    }
  }
}

async function* reporting(
  chunks: AsyncIterable<Uint8Array>,
  failed: (error: unknown) => Promise<void>,
): AsyncGenerator<Uint8Array> {
  try {
    yield* chunks;
  } catch (error) {
    await failed(error);
    throw error;
  }
}
