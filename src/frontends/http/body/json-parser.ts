import { stepWork, type Work } from '../../../runtime/slices/time-slice.ts';

/** The limits on JSON in a request, as documented in docs/reference/http.md. */
export const jsonLimits = {
  /** The nesting depth of arrays and objects. */
  depth: 1000,
  /** The number of members in one object. A statement has at most 32766 parameters. */
  members: 50_000,
  /** The length of a number, in characters. */
  digits: 2000,
} as const;

/**
 * A number whose source text carries more information than a `number` can: `5.0` and `1e3` are
 * floats, and `9007199254740993` would be rounded.
 */
export class NumberLiteral {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** Thrown when the input is not valid JSON or exceeds `jsonLimits`. */
export class JsonParseError extends Error {
  /** The byte offset of the error. */
  readonly offset: number;

  constructor(message: string, offset: number) {
    super(message);
    this.offset = offset;
  }
}

const codeOf = (character: string): number => character.charCodeAt(0);
const quote = codeOf('"');
const backslash = codeOf('\\');
const comma = codeOf(',');
const colon = codeOf(':');
const zero = codeOf('0');
const nine = codeOf('9');
const lowerU = codeOf('u');
const openArray = codeOf('[');
const closeArray = codeOf(']');
const openObject = codeOf('{');
const closeObject = codeOf('}');

const isBlank = (code: number | undefined): boolean =>
  code === 0x20 || code === 0x0a || code === 0x0d || code === 0x09;
const endsWord = (code: number | undefined): boolean =>
  code === undefined ||
  code <= 0x20 ||
  code === comma ||
  code === closeArray ||
  code === closeObject;

const numberForm = /^-?(?:0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?$/;
const words = new Map<string, unknown>([
  ['null', null],
  ['true', true],
  ['false', false],
]);

/** The parser can yield after this many bytes, even in the middle of a string. */
const pieceBytes = 8 * 1024;
/** The approximate memory overhead of one value, excluding its characters. */
const valueBytes = 32;

/** The most that `JSON.parse` gets at once, which takes it about a millisecond. */
const runBytes = 64 * 1024;
/** The search for runs pauses once it has wasted this much more than the parser has advanced. */
const maxWastedBytes = 3 * runBytes;
/** The fixed cost of a search, which counts as wasted. */
const searchBytes = 1024;
/** Beyond this many bytes of a string, a native search is faster than a loop. */
const shortStringBytes = 128;
/** An integer with this many digits is always exact. */
const safeDigits = 15;

/** An array or object that has not been closed yet. */
interface Open {
  readonly value: unknown[] | Record<string, unknown>;
  readonly closing: number;
  /** For an object, the key of the next value. */
  key: string | undefined;
  members: number;
}

/**
 * Parses JSON like `JSON.parse`, except that it can yield, enforces limits, accounts for its memory
 * and preserves numbers exactly (see `NumberLiteral`). `JSON.parse` is several times faster, so it
 * gets every *run*: a short body, or consecutive items of an array, to which none of that matters.
 */
export class JsonParser {
  readonly #bytes: Buffer;
  readonly #takeMemory: (bytes: number) => void;
  readonly #runBytes: number;
  readonly #open: Open[] = [];
  #at = 0;
  /**
   * The token expected next. `item` is a value, or a key inside an object. `first` is like `item`,
   * but also allows the closing bracket of an empty array or object.
   */
  #expects: 'item' | 'first' | 'colon' | 'comma' | 'nothing' = 'item';
  /** The part of a long string that has been read so far. */
  #string: string | undefined;
  /** The number of values parsed since the last yield. */
  #values = 0;
  #characters = 0;
  #result: unknown;
  /** The offset at which the parser will have made up for the bytes that it searched in vain. */
  #wastedUntil = 0;

  /** @param bytes valid UTF-8 */
  constructor(bytes: Buffer, takeMemory: (bytes: number) => void, maxRunBytes = runBytes) {
    this.#runBytes = maxRunBytes;
    this.#bytes = bytes;
    this.#takeMemory = takeMemory;
  }

  /** @throws JsonParseError, or whatever `takeMemory` throws */
  *parse(): Work<unknown> {
    const { length } = this.#bytes;
    while (this.#at < length) {
      const start = this.#at;
      const end = Math.min(length, start + pieceBytes);
      this.#values = 0;
      this.#characters = 0;
      while (this.#at < end) this.#step();
      this.#takeMemory(this.#characters + this.#values * valueBytes);
      yield this.#at - start + this.#values * stepWork;
    }
    if (this.#expects !== 'nothing') throw this.#mistake('it ends too early');
    return this.#result;
  }

  #step(): void {
    if (this.#string !== undefined) {
      this.#readString(this.#string);
      return;
    }
    const code = this.#bytes[this.#at];
    const expects = this.#expects;
    const open = this.#open.at(-1);
    if (isBlank(code)) this.#at++;
    else if ((expects === 'first' || expects === 'comma') && code === open?.closing) {
      this.#at++;
      this.#add(this.#open.pop()?.value);
    } else if (expects === 'item' || expects === 'first') this.#readItem(code, open);
    else if (expects === 'nothing') throw this.#mistake('there is extra text after its end');
    else if (code === (expects === 'colon' ? colon : comma)) {
      this.#at++;
      this.#expects = 'item';
    } else throw this.#mistake(`a ${expects} is missing`);
  }

  #readItem(code: number | undefined, open: Open | undefined): void {
    if (open?.closing !== closeObject && this.#readRun(open)) return;
    if (code === quote) {
      this.#at++;
      this.#readString('');
    } else if (open?.closing === closeObject && open.key === undefined) {
      throw this.#mistake('a name in double quotes is missing');
    } else if (code === openArray) this.#begin([], closeArray);
    else if (code === openObject) this.#begin({}, closeObject);
    else this.#readWord();
  }

  /** Returns false if no valid run starts here. The caller then finds the reason, token by token. */
  #readRun(open: Open | undefined): boolean {
    const start = this.#at;
    if (this.#wastedUntil - start > maxWastedBytes) return false;
    const run = findRun(this.#bytes, start, this.#runBytes, jsonLimits.depth - this.#open.length);
    const text = this.#bytes.toString('utf8', start, run.end);
    const items = itemsOf(text);
    const isValid = open === undefined ? items.length === 1 : items.length > 0;
    if (isValid) {
      for (const item of items) this.#add(item);
      this.#values += run.values - items.length;
      this.#characters += text.length - (run.end - start - run.stringBytes);
      this.#at = run.end;
    }
    this.#wastedUntil =
      Math.max(this.#wastedUntil, this.#at) + searchBytes + run.searchedUntil - this.#at;
    return isValid;
  }

  #begin(value: Open['value'], closing: number): void {
    if (this.#open.length === jsonLimits.depth) {
      throw this.#beyond(`is nested more than ${jsonLimits.depth} levels deep`);
    }
    this.#open.push({ value, closing, key: undefined, members: 0 });
    this.#at++;
    this.#expects = 'first';
  }

  /** Reads the rest of a string, or the next chunk of it, up to a character boundary. */
  #readString(before: string): void {
    const bytes = this.#bytes;
    const start = this.#at;
    const limit = Math.min(bytes.length, start + pieceBytes);
    let end = start;
    let isPlain = true;
    for (; end < limit && bytes[end] !== quote; end++) {
      const code = bytes[end] as number;
      if (code === backslash) end += bytes[end + 1] === lowerU ? 5 : 1;
      if (code === backslash || code < 0x20) isPlain = false;
    }
    while (((bytes[end] ?? 0) & 0xc0) === 0x80) end++;
    const piece = bytes.toString('utf8', start, end);
    this.#characters += piece.length;
    const text = before + (isPlain ? piece : this.#unescaped(piece));
    const isComplete = bytes[end] === quote;
    this.#at = isComplete ? end + 1 : Math.min(end, bytes.length);
    this.#string = isComplete ? undefined : text;
    if (isComplete) this.#add(text);
  }

  #unescaped(piece: string): string {
    try {
      return JSON.parse(`"${piece}"`);
    } catch {
      throw this.#mistake(
        'a string contains a line break, a control character or an invalid escape',
      );
    }
  }

  #readWord(): void {
    const start = this.#at;
    let end = start;
    while (end - start <= jsonLimits.digits && !endsWord(this.#bytes[end])) end++;
    const text = this.#bytes.toString('latin1', start, end);
    const value = wordOf(text);
    if (value === undefined) throw this.#mistake('a value is missing');
    if (text.length > jsonLimits.digits) {
      throw this.#beyond(`has a number with more than ${jsonLimits.digits} digits`);
    }
    this.#at = end;
    this.#add(value);
  }

  /** Adds a parsed value or key to the innermost open array or object. */
  #add(value: unknown): void {
    const open = this.#open.at(-1);
    this.#expects = 'comma';
    // Count the value for memory accounting, unless it is an object key. Objects with the same keys
    // share those strings.
    if (open?.closing !== closeObject || open.key !== undefined) this.#values++;
    if (open === undefined) {
      this.#result = value;
      this.#expects = 'nothing';
    } else if (Array.isArray(open.value)) open.value.push(value);
    else if (open.key === undefined) {
      if (++open.members > jsonLimits.members) {
        throw this.#beyond(`has an object with more than ${jsonLimits.members} members`);
      }
      open.key = value as string;
      this.#expects = 'colon';
    } else {
      // A plain assignment to `__proto__` would change the prototype.
      if (open.key !== '__proto__') open.value[open.key] = value;
      else
        Object.defineProperty(open.value, open.key, {
          value,
          enumerable: true,
          configurable: true,
          writable: true,
        });
      open.key = undefined;
    }
  }

  #mistake(what: string): JsonParseError {
    return new JsonParseError(`the body is not valid JSON: ${what}`, this.#at);
  }

  #beyond(what: string): JsonParseError {
    return new JsonParseError(`the JSON ${what}`, this.#at);
  }
}

/** Parses a number, `null`, `true` or `false`. Returns undefined for anything else. */
function wordOf(text: string): unknown {
  const form = numberForm.exec(text);
  if (form === null) return words.get(text);
  const number = Number(text);
  const isFloat = form[1] !== undefined || form[2] !== undefined;
  const isPlain = isFloat ? !Number.isInteger(number) : Number.isSafeInteger(number);
  return isPlain ? number : new NumberLiteral(text);
}

/** Parses values that are separated by commas. Returns none if they are invalid. */
function itemsOf(text: string): unknown[] {
  try {
    return JSON.parse(`[${text}]`);
  } catch {
    return [];
  }
}

/**
 * Finds the whole items within `maxBytes` that have no `NumberLiteral` and no more than `maxDepth`
 * levels, and counts their values and the bytes of their strings. It does not check their syntax.
 */
function findRun(bytes: Buffer, start: number, maxBytes: number, maxDepth: number) {
  const run = { end: start, values: 0, stringBytes: 0, searchedUntil: start };
  const limit = Math.min(bytes.length, start + maxBytes);
  let [at, depth, values, stringBytes] = [start, 0, 0, 0];
  for (; at <= limit && depth >= 0 && depth <= maxDepth; at++) {
    const code = at < bytes.length ? (bytes[at] as number) : closeArray;
    const first = at;
    if (code === quote) {
      at = endOfString(bytes, at + 1, limit);
      stringBytes += at - first - 1;
      values++;
    } else if (code === colon) values--;
    else if (code === comma || code === closeArray || code === closeObject) {
      if (depth === 0) [run.end, run.values, run.stringBytes] = [at, values, stringBytes];
      if (code !== comma) depth--;
    } else if (code === openArray || code === openObject) {
      depth++;
      values++;
    } else if (code > 0x20) {
      let isInteger = true;
      for (; at + 1 < limit && !endsWord(bytes[at + 1]); at++)
        isInteger &&= (bytes[at + 1] as number) >= zero && (bytes[at + 1] as number) <= nine;
      values++;
      if (code > nine || (isInteger && at - first < safeDigits)) continue;
      if (at - first >= jsonLimits.digits) break;
      if (typeof wordOf(bytes.toString('latin1', first, at + 1)) !== 'number') break;
    }
  }
  run.searchedUntil = at;
  return run;
}

/** Returns the offset of a string's closing quote, or at least `limit` if none comes before that. */
function endOfString(bytes: Buffer, start: number, limit: number): number {
  let at = start;
  for (; at < limit && bytes[at] !== quote; at++) {
    if (bytes[at] === backslash) at++;
    else if (at - start === shortStringBytes) {
      const next = bytes.subarray(0, limit).indexOf(quote, at);
      if (next < 0) return limit;
      // Continue before any backslashes, which may escape that quote.
      for (at = next - 1; bytes[at] === backslash; ) at--;
    }
  }
  return at;
}
