import { outOfMemory } from '../../sql/connection-errors.ts';
import { storageClass } from '../../sql/engine.ts';
import type { SqliteCore } from '../../sql/engines/core.ts';
import { instantiate } from '../../sql/engines/small-modules.ts';
import { sqlError } from '../../sql/own-sql.ts';
import { indexOptionsOf } from '../vector-index.ts';
import type { Call, ScalarFunction } from './call.ts';
import { floatBytes, floatsOfBlob, floatsOfText, textOfFloats } from './vector-values.ts';

/** Computes the distance between two vectors, given their addresses and their common size. */
type Distance = (one: number, other: number, sizeBytes: number) => number;

export type VectorFunctions = Record<'blob' | 'text' | 'cosine' | 'l2' | 'index', ScalarFunction>;

const workPerOption = 1000;

/** Implements libSQL's functions for vectors of 32-bit floats. */
export function vectorFunctions(core: SqliteCore): VectorFunctions {
  const distances = instantiate('vectorDistance', { memory: core.build.memory.shared }) as Record<
    'cosine' | 'l2',
    Distance
  >;
  const [first, second] = [new VectorArgument(core, 0), new VectorArgument(core, 1)];
  const unary = (run: (floats: Uint8Array, call: Call) => string | Uint8Array): ScalarFunction => ({
    argumentCount: 1,
    deterministic: true,
    run: (call) => (call.isNull(0) ? null : run(first.read(call), call)),
  });
  const binary = (distance: Distance): ScalarFunction => ({
    argumentCount: 2,
    deterministic: true,
    run(call) {
      // Keep only the offset and length, because reading the second argument may grow the memory
      // and detach all views.
      const { byteOffset, length } = first.read(call);
      const other = second.read(call);
      if (other.length !== length) {
        throw sqlError(
          `vector_distance: vectors must have the same length: ${length / floatBytes} != ${other.length / floatBytes}`,
        );
      }
      return Math.fround(distance(byteOffset, other.byteOffset, length));
    },
  });
  return {
    blob: unary((floats) => floats.slice()),
    text: unary(textOfFloats),
    cosine: binary(distances.cosine),
    l2: binary(distances.l2),
    index: { argumentCount: -1, deterministic: true, run: (call) => checkIndexed(call, first) },
  };
}

/**
 * Validates a value for a vector index, and returns the index key, which is always NULL. The index
 * exists only to reject values that would make every search fail.
 */
function checkIndexed(call: Call, vector: VectorArgument): null {
  if (call.count === 0 || call.isNull(0)) return null;
  call.spend(call.count * workPerOption);
  const options = Array.from({ length: call.count - 1 }, (_, i) => call.text(i + 1));
  const { dimensions } = indexOptionsOf(options);
  const given = vector.read(call).length / floatBytes;
  if (dimensions === undefined || given === dimensions) return null;
  throw sqlError(`vector index(insert): dimensions are different: ${given} != ${dimensions}`);
}

/**
 * Reads one argument of a function as a vector. A search passes the same query string for every
 * row, so the last conversion is cached.
 */
class VectorArgument {
  readonly #core: SqliteCore;
  readonly #index: number;
  #text: Uint8Array | undefined;
  /** The address of the floats parsed from `#text`, in the engine's memory. */
  #pointer = 0;
  #sizeBytes = 0;

  constructor(core: SqliteCore, index: number) {
    this.#core = core;
    this.#index = index;
  }

  /**
   * Returns the floats as a view of the engine's memory.
   * @throws DqliteError
   */
  read(call: Call): Uint8Array {
    const type = call.type(this.#index);
    if (type === storageClass.blob) return floatsOfBlob(call.bytes(this.#index));
    if (type !== storageClass.text) {
      throw sqlError(
        `vector: expected text or a blob, but got ${type === storageClass.null ? 'NULL' : 'a number'}`,
      );
    }
    const text = call.bytes(this.#index);
    if (this.#text === undefined || Buffer.compare(text, this.#text) !== 0)
      this.#convert(text, call);
    return this.#core.build.memory.bytes.subarray(this.#pointer, this.#pointer + this.#sizeBytes);
  }

  #convert(text: Uint8Array, call: Call): void {
    const { memory } = this.#core.build;
    const floats = floatsOfText(text, call);
    const copy = text.slice();
    this.#text = undefined;
    memory.free(this.#pointer);
    // Add one byte, because SQLite's allocator returns NULL for a size of 0.
    this.#pointer = memory.allocate(floats.length + 1);
    if (this.#pointer === 0) throw outOfMemory(this.#core);
    memory.bytes.set(floats, this.#pointer);
    this.#sizeBytes = floats.length;
    this.#text = copy;
  }
}
