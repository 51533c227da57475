import type { CheckpointedDatabase, HeldCheckpoint } from '../../pages/checkpoint-port.ts';
import { headOf, headOfDatabase, snapshotBytes } from '../../protocol/snapshot-content.ts';
import type { SnapshotData } from '../../raft/types.ts';
import { checkpointBlockBytes, tablePages } from './format.ts';
import type { StoredDatabase } from './generation.ts';
import type { GenerationReader } from './generation-reader.ts';

/** Read at a time: 1 MiB. */
const slicePages = 256;

/** The dependencies of `CheckpointData`. */
export interface CheckpointDataDependencies {
  readonly path: string;
  readonly reader: GenerationReader;
  /** Keeps the pages in the file for the state machine. Returns what it calls when it does not need them any more. */
  readonly hold: () => () => void;
  /** Called when a page cannot be read. */
  readonly failed: (error: unknown) => Promise<void>;
}

/** A checkpoint as a snapshot. */
export class CheckpointData implements SnapshotData {
  readonly sizeBytes: number;
  readonly #deps: CheckpointDataDependencies;
  readonly #databases: readonly StoredDatabase[];

  constructor(deps: CheckpointDataDependencies) {
    this.#deps = deps;
    this.#databases = [...deps.reader.databases];
    this.sizeBytes = snapshotBytes(this.#databases);
  }

  async *chunks(): AsyncGenerator<Uint8Array> {
    const { failed, reader } = this.#deps;
    yield headOf(this.#databases.length);
    for (const database of this.#databases) {
      const { pageCount } = database;
      yield headOfDatabase(database);
      for (let first = 1; first <= pageCount; first += slicePages) {
        const count = Math.min(slicePages, pageCount - first + 1);
        const slice = Buffer.allocUnsafe(count * checkpointBlockBytes);
        try {
          await reader.readPages(database, first, slice);
        } catch (error) {
          await failed(error);
          throw error;
        }
        yield slice;
      }
    }
  }

  /** Keeps the pages where they are, also beyond `release`. */
  hold(): HeldCheckpoint {
    const { hold, path } = this.#deps;
    return { path, databases: this.#databases.map(withPlaces), release: hold() };
  }

  release(): void {
    this.#deps.reader.release();
  }
}

/** The places are in shared memory: other threads need no copy. */
function withPlaces({
  name,
  pageCount,
  places: known,
  tables,
}: StoredDatabase): CheckpointedDatabase {
  if (known !== undefined) return { name, pageCount, places: known.subarray(0, 2 * pageCount) };
  const places = new Uint32Array(new SharedArrayBuffer(8 * pageCount));
  for (const [i, { entries }] of tables.entries()) {
    const at = 2 * i * tablePages;
    places.set(entries.subarray(0, places.length - at), at);
  }
  return { name, pageCount, places };
}
