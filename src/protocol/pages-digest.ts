import type { XXHashAPI } from 'xxhash-wasm';
import { pageBytes } from './commands.ts';

/** The header of a database: https://www.sqlite.org/fileformat2.html#the_database_header */
const headerBytes = 100;

/** The ranges of the header that a server or a dump writes anew: journal mode, change counter and size, schema cookie, version. */
const rewritten = [
  [18, 20],
  [24, 32],
  [40, 44],
  [92, 100],
] as const;

/**
 * The digest of the pages of a database, which both ends of a LOAD or a CHECKED_DUMP compute: XXH64 of the first 100 bytes, whose seed is XXH64
 * of all other bytes with the seed 0.
 */
export class PagesDigest {
  readonly #hashing: XXHashAPI;
  readonly #header = new Uint8Array(headerBytes);
  readonly #rest: ReturnType<XXHashAPI['create64']>;
  #sizeBytes = 0;

  constructor(hashing: XXHashAPI) {
    this.#hashing = hashing;
    this.#rest = hashing.create64();
  }

  /** Takes the next bytes, in pieces of any size. */
  add(bytes: Uint8Array): void {
    const inHeader = Math.max(0, headerBytes - this.#sizeBytes);
    if (inHeader > 0) this.#header.set(bytes.subarray(0, inHeader), this.#sizeBytes);
    this.#rest.update(inHeader > 0 ? bytes.subarray(inHeader) : bytes);
    this.#sizeBytes += bytes.length;
  }

  get pageCount(): number {
    return this.#sizeBytes / pageBytes;
  }

  /** The digest of all bytes so far. */
  get value(): bigint {
    return this.#hashing.h64Raw(this.#header, this.#rest.digest());
  }

  /** A digest that is the same for a file and for the database into which the file was loaded. */
  get content(): bigint {
    const header = this.#header.slice();
    for (const [from, to] of rewritten) header.fill(0, from, to);
    return this.#hashing.h64Raw(header, this.#rest.digest());
  }
}
