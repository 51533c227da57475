import { sqlError } from '../../sql/own-sql.ts';
import type { Call, ScalarFunction } from './call.ts';
import { type Meter, Reservation, uncountedBytes } from './meter.ts';
import { costOfPattern, workPerCharacter } from './regexp-cost.ts';
import { Matcher } from './regexp-matcher.ts';

/** The limits for a single pattern. The length limit is the same as for LIKE and GLOB. */
const patternLimits = { length: 50_000, instructions: 100_000, work: 250_000_000 } as const;

/** The limits for an engine's cache of compiled patterns. */
const cacheLimits = {
  patterns: 64,
  /**
   * The limit on the cache's total size while a statement is running. The pattern in use is kept
   * even if it alone is larger.
   */
  bytes: 32 * 1024 * 1024,
  /** The limit on the cache's total size while no statement is running. */
  idleBytes: uncountedBytes / 2,
} as const;

/**
 * Implements `text REGEXP pattern` with RE2 syntax. Matching takes time linear in the length of the
 * text, for any pattern.
 */
export class RegexpFunction implements ScalarFunction {
  readonly argumentCount = 2;
  readonly deterministic = true;
  readonly #meter: Meter;
  /** The compiled patterns, keyed by their source, with the least recently used one first. */
  readonly #cache = new Map<string, Matcher>();
  #newest: Matcher | undefined;
  #wasUsed = false;

  constructor(meter: Meter) {
    this.#meter = meter;
  }

  run(call: Call): bigint | null {
    if (call.isNull(0) || call.isNull(1)) return null;
    this.#wasUsed = true;
    return this.#matcherFor(call.text(0), call).test(call.bytes(1), call) ? 1n : 0n;
  }

  /** Shrinks the cache to the smaller size limit that applies between statements. */
  statementEnded(): void {
    if (this.#wasUsed) this.#evict(cacheLimits.idleBytes);
    this.#wasUsed = false;
  }

  #matcherFor(pattern: string, call: Call): Matcher {
    let matcher = this.#cache.get(pattern);
    if (matcher !== undefined && matcher === this.#newest) return matcher;
    this.#cache.delete(pattern);
    this.#evict(cacheLimits.bytes);
    matcher ??= this.#compile(pattern, call);
    this.#cache.set(pattern, matcher);
    this.#newest = matcher;
    return matcher;
  }

  #compile(given: string, call: Call): Matcher {
    if (given.length > patternLimits.length) {
      throw sqlError(`REGEXP pattern too long: more than ${patternLimits.length} characters`);
    }
    call.spend(given.length * workPerCharacter);
    const pattern = withLowerBounds(withoutUnicodeEscapes(given));
    const { bytes, instructions, work } = costOfPattern(pattern);
    if (instructions > patternLimits.instructions || work > patternLimits.work) {
      throw sqlError(
        'REGEXP pattern too large: use fewer counted repetitions, Unicode classes or nested groups',
      );
    }
    call.spend(work);
    const memory = new Reservation(this.#meter);
    memory.add(bytes + 2 * given.length);
    try {
      return new Matcher(pattern, memory);
    } catch (error) {
      memory.release();
      throw error;
    }
  }

  /** Shrinks the cache to `maxBytes`, leaving room for one more pattern. */
  #evict(maxBytes: number): void {
    let bytes = 0;
    for (const { memory } of this.#cache.values()) bytes += memory.bytes;
    for (const [pattern, { memory }] of this.#cache) {
      if (bytes <= maxBytes && this.#cache.size < cacheLimits.patterns) break;
      bytes -= memory.bytes;
      memory.release();
      this.#cache.delete(pattern);
      this.#newest = undefined;
    }
  }
}

/**
 * Rewrites `x{,3}`, which SQLite's REGEXP accepts and RE2 would match literally, to `x{0,3}`.
 * Escapes, quoted text and character classes are left unchanged.
 */
function withLowerBounds(pattern: string): string {
  const tokens = /\\(?:Q.*?(?:\\E|$)|.)|\[\^?\]?(?:\[:\^?[a-z]+:\]|\\.|[^\]])*|\{(,\d+\})/gs;
  return pattern.replace(tokens, (token, rest?: string) =>
    rest === undefined ? token : `{0${rest}`,
  );
}

/**
 * Rewrites Unicode escapes in the form that SQLite's REGEXP accepts, such as `\u00e9`, to RE2's
 * form, `\x{00e9}`. Other escapes and text quoted with `\Q…\E` are left unchanged.
 */
function withoutUnicodeEscapes(pattern: string): string {
  return pattern.replace(/\\(?:u([\da-fA-F]{4})|Q.*?(?:\\E|$)|.)/gs, (sequence, digits?: string) =>
    digits === undefined ? sequence : `\\x{${digits}}`,
  );
}
