import { parentPort, workerData } from 'node:worker_threads';
import { DqliteError } from '../base/errors.ts';
import { loadEngine, richestEngine } from '../sql-loader/engine-loader.ts';
import type { SchemaObject } from './schema.ts';
import { type Requoted, SchemaCopy } from './schema-copy.ts';

// The thread that requotes one schema, in a SQLite instance of its own.

/** The size to which this thread's SQLite may grow. */
const heapBytes = 64 * 1024 ** 2;

function requoted(objects: readonly SchemaObject[]): Requoted[] {
  const mayGrow = (_: number, sizeBytes: number): boolean => sizeBytes <= heapBytes;
  try {
    const engine = loadEngine(richestEngine(), { mayGrow })();
    return new SchemaCopy(engine, { objects, statistics: [] }, false).requote();
  } catch (error) {
    // A schema that is too complex to copy stays as it is.
    if (error instanceof DqliteError) return [];
    throw error;
  }
}

parentPort?.postMessage(requoted(workerData));
