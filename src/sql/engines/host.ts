import type { ScratchFile } from '../../vfs/backing/scratch-file.ts';
import { clockPage, type TouchedPages } from '../../vfs/versions/touched-pages.ts';

/** Provides SQL functions with the time, random numbers and hashes. */
export interface EngineHost {
  /** Returns the milliseconds since the Unix epoch, for `datetime('now')`. */
  wallClockMs(): number;
  /** Returns how far local time is ahead of UTC at a Unix time. If undefined, it is UTC. */
  readonly zoneOffsetSeconds?: (seconds: number) => number;
  /** Fills `target` with random bytes, for `random()`. */
  randomBytes(target: Uint8Array): void;
  /** Returns the hash of the concatenated pieces. */
  sha256(pieces: Iterable<Uint8Array>): Uint8Array;
  /**
   * Creates a file for temporary data that does not fit in memory. If undefined, all temporary data
   * stays in memory.
   */
  readonly openScratchFile?: (() => ScratchFile) | undefined;
}

type RecordedValue = null | bigint | number | string | Uint8Array;

/** A call to an operator's non-deterministic function. */
export interface RecordedCall {
  readonly name: string;
  readonly values: readonly RecordedValue[];
  readonly result: RecordedValue;
  /** The memory of this call and of the statement's earlier ones. */
  readonly usedBytes: number;
}

/**
 * The time and the random seed that one statement saw. Replaying the statement with them, on any
 * thread, makes functions such as `datetime('now')` and `random()` return the same values.
 */
export interface ReplaySeed {
  readonly nowMs: number;
  /** Random bytes shared by all statements in this process. */
  readonly key: Uint8Array;
  /** A number unique to the statement. */
  readonly number: number;
  /** Filled in by the statement's first run. */
  calls?: RecordedCall[];
  /** If true, a call that `calls` has no result for fails instead of being made. */
  readonly forbidsNewCalls?: boolean;
}

const keyBytes = 32;
/**
 * The size in bytes of each of the two counters in the nonce that seeds SQLite's random number
 * generator. One is the statement's number, and the other counts the random function calls within
 * that statement.
 */
const countBytes = 6;

/** A host whose time and random numbers can be replayed. */
export class RepeatableHost implements EngineHost {
  /** The dependencies of the running statement, if they are being tracked. */
  touched: TouchedPages | undefined;
  readonly #host: EngineHost;
  /**
   * The seed of the running statement. If undefined, it sees the real time and non-replayable
   * random numbers.
   */
  #repeated: ReplaySeed | undefined;
  /** How many times the running statement has called a random function. */
  #draws = 0;
  #calls = 0;
  #key: Uint8Array | undefined;
  #number = 0;

  constructor(host: EngineHost) {
    this.#host = host;
  }

  get seed(): ReplaySeed | undefined {
    return this.#repeated;
  }

  /** Returns a seed for the next statement. */
  next(): ReplaySeed {
    if (this.#key === undefined) {
      this.#key = new Uint8Array(keyBytes);
      this.#host.randomBytes(this.#key);
    }
    return { nowMs: this.#host.wallClockMs(), key: this.#key, number: ++this.#number };
  }

  /**
   * Switches to `seed`, or back to real values if it is undefined. Returns true if the previous
   * statement drew random numbers from its seed, in which case the caller must reseed SQLite's
   * generator. Without that, this thread and any thread that replays the statement would go on to
   * produce the same "random" numbers.
   */
  repeat(seed: ReplaySeed | undefined): boolean {
    const hasDrawn = this.#draws > 0;
    this.#repeated = seed;
    this.#draws = 0;
    this.#calls = 0;
    return hasDrawn;
  }

  /**
   * Records a call to a random function. Returns true if SQLite's generator must be reseeded for
   * this call.
   */
  draws(): boolean {
    if (this.#repeated === undefined) return false;
    this.#draws++;
    return true;
  }

  /** Returns the position of the running statement's next call in its seed's `calls`. */
  nextCall(): number {
    return this.#calls++;
  }

  sha256(pieces: Iterable<Uint8Array>): Uint8Array {
    return this.#host.sha256(pieces);
  }

  wallClockMs(): number {
    this.touched?.add(clockPage);
    return this.#repeated?.nowMs ?? this.#host.wallClockMs();
  }

  /**
   * Supplies SQLite's random seed. SQLite requests 44 bytes, and uses them as the key and nonce of
   * the cipher that generates its random numbers.
   */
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
