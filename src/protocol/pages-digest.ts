import type { XXHashAPI } from 'xxhash-wasm';
import { pageBytes } from './commands.ts';

/** The size of the database header: https://www.sqlite.org/fileformat2.html#the_database_header */
const headerBytes = 100;

/**
 * The byte ranges of the database header that a server or a dump may rewrite. In order, they hold
 * the journal mode, the change counter and database size, the schema cookie, and the SQLite
 * version.
 */
const rewritten = [
  [18, 20],
  [24, 32],
  [40, 44],
  [92, 100],
] as const;

/**
 * The digest of a database's pages, which the client and the server both compute to verify a LOAD
 * or CHECKED_DUMP transfer. Everything after the 100-byte database header is hashed first, using
 * XXH64 with seed 0. The digest is the XXH64 of the header, with that first hash as the seed.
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

  /** Feeds the next chunk, which may have any size, into the digest. */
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

  /**
   * A digest that ignores the header fields that a server may rewrite (see `rewritten`), so that an
   * SQLite file has the same digest as the database that it was loaded into.
   */
  get content(): bigint {
    const header = this.#header.slice();
    for (const [from, to] of rewritten) header.fill(0, from, to);
    return this.#hashing.h64Raw(header, this.#rest.digest());
  }
}
