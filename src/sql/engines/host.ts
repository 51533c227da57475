import type { ScratchFile } from '../../vfs/backing/scratch-file.ts';

/** The time, the random numbers and the hashes for SQL functions. */
export interface EngineHost {
  /** Milliseconds since 1970, for `datetime('now')`. */
  wallClockMs(): number;
  /** Fills `target` with random bytes, for `random()`. */
  randomBytes(target: Uint8Array): void;
  /** The hash of all pieces together. */
  sha256(pieces: Iterable<Uint8Array>): Uint8Array;
  /** Makes a file for temporary data for which there is no memory. Undefined: all of it stays in memory. */
  readonly openScratchFile?: (() => ScratchFile) | undefined;
}

/**
 * The time and the random numbers that one statement has seen. When it runs again with them, on any thread, functions such as
 * `datetime('now')` and `random()` return the same.
 */
export interface ReplaySeed {
  readonly nowMs: number;
  /** Random bytes, the same for all statements of this process. */
  readonly key: Uint8Array;
  /** A number that is different for each statement. */
  readonly number: number;
}

const keyBytes = 32;
/** The nonce holds two counts: of statements, and of the calls in one statement. */
const countBytes = 6;

/** A host whose time and random numbers can be repeated. */
export class RepeatableHost implements EngineHost {
  readonly #host: EngineHost;
  /** What the running statement sees. Undefined: the present time, and random numbers that nobody can repeat. */
  #repeated: ReplaySeed | undefined;
  /** How often the running statement has called a random function. */
  #draws = 0;
  #key: Uint8Array | undefined;
  #number = 0;

  constructor(host: EngineHost) {
    this.#host = host;
  }

  /** The seed for the next statement. */
  next(): ReplaySeed {
    if (this.#key === undefined) {
      this.#key = new Uint8Array(keyBytes);
      this.#host.randomBytes(this.#key);
    }
    return { nowMs: this.#host.wallClockMs(), key: this.#key, number: ++this.#number };
  }

  /**
   * Statements see this seed from now on; undefined: the present ones. Returns true when SQLite's generator needs a
   * new seed, because another thread may repeat the last one: both would go on with the same numbers.
   */
  repeat(seed: ReplaySeed | undefined): boolean {
    const hasDrawn = this.#draws > 0;
    this.#repeated = seed;
    this.#draws = 0;
    return hasDrawn;
  }

  /** A statement calls a random function. Returns true when SQLite's generator needs the seed of this call. */
  draws(): boolean {
    if (this.#repeated === undefined) return false;
    this.#draws++;
    return true;
  }

  sha256(pieces: Iterable<Uint8Array>): Uint8Array {
    return this.#host.sha256(pieces);
  }

  wallClockMs(): number {
    return this.#repeated?.nowMs ?? this.#host.wallClockMs();
  }

  /** SQLite takes 44 bytes as the key and the nonce of a cipher, whose output are its random numbers. */
  randomBytes(target: Uint8Array): void {
    const repeated = this.#repeated;
    if (repeated === undefined || this.#draws === 0) {
      this.#host.randomBytes(target);
      return;
    }
    target.set(repeated.key);
    writeCount(target, keyBytes, repeated.number);
    writeCount(target, keyBytes + countBytes, this.#draws);
  }
}

function writeCount(target: Uint8Array, at: number, count: number): void {
  for (let i = 0, rest = count; i < countBytes; i++, rest = Math.floor(rest / 256)) {
    target[at + i] = rest % 256;
  }
}
