const slotCount = 128;
/** Longer statements are not cached. */
const maxShapeBytes = 512;
const maxSqlBytes = 4096;

/** These stand for literals in a shape. A statement that contains them itself has no shape. */
const numberMark = 1;
const stringMark = 2;

const quote = 0x27;
const dot = 0x2e;

const role = { other: 0, word: 1, digit: 2, quote: 3, opensName: 4, unsupported: 5 } as const;
const roles = new Uint8Array(256).map((_, byte) => {
  const character = String.fromCharCode(byte);
  if (byte <= stringMark || '$:@#'.includes(character)) return role.unsupported;
  if (byte === quote) return role.quote;
  if ('"`['.includes(character)) return role.opensName;
  if (/\d/.test(character)) return role.digit;
  // The digits after a question mark number a parameter.
  return byte >= 0x80 || /[\w?]/.test(character) ? role.word : role.other;
});

/**
 * A cache keyed by a statement's shape, which is its text without plain numbers and strings. Clients
 * that put values into their SQL have every statement compiled anew, and finding its shape takes a
 * fraction of the time of normalizing it.
 */
export class ShapeCache<Value> {
  readonly #slots = new Array<{ shape: Uint8Array; value: Value } | undefined>(slotCount);
  /** The shape of the last statement that was looked up. The length is 0 if it has none. */
  readonly #shape = new Uint8Array(maxShapeBytes);
  #length = 0;
  #slot = 0;

  find(sql: Uint8Array): Value | undefined {
    const shape = this.#shape;
    const length = sql.length > maxSqlBytes ? 0 : writeShape(sql, shape);
    let hash = 0;
    for (let at = 0; at < length; at++) hash = Math.imul(hash ^ (shape[at] as number), 0x01000193);
    this.#length = length;
    this.#slot = (hash >>> 16) % slotCount;
    const known = this.#slots[this.#slot];
    if (known?.shape.length !== length) return undefined;
    for (let at = 0; at < length; at++) if (known.shape[at] !== shape[at]) return undefined;
    return known.value;
  }

  /** Stores a value for the statement that `find` has just missed, unless it has no shape. */
  add(value: Value): void {
    if (this.#length === 0) return;
    this.#slots[this.#slot] = { shape: this.#shape.slice(0, this.#length), value };
  }
}

/**
 * Returns the length of the shape, or 0 if it is too long or the statement has a comment, a named
 * parameter or an unusual number.
 */
function writeShape(sql: Uint8Array, shape: Uint8Array): number {
  const end = sql.length;
  let length = 0;
  let isInWord = false;
  for (let at = 0; at < end; ) {
    if (length >= maxShapeBytes) return 0;
    const byte = sql[at++] as number;
    const kind = roles[byte];
    if (kind === role.word || (kind === role.digit && isInWord)) {
      shape[length++] = byte;
      isInWord = true;
      continue;
    }
    isInWord = false;
    if (kind === role.other) {
      const previous = length === 0 ? 0 : shape[length - 1];
      if ((byte === 0x2d && previous === 0x2d) || (byte === 0x2a && previous === 0x2f)) return 0;
      shape[length++] = byte;
    } else if (kind === role.digit) {
      while (at < end && (roles[sql[at] as number] === role.digit || sql[at] === dot)) at++;
      if (at < end && roles[sql[at] as number] === role.word) return 0;
      shape[length++] = numberMark;
    } else if (kind === role.quote) {
      while (at < end && sql[at++] !== quote);
      // A doubled quote continues the string.
      if (length === 0 || shape[length - 1] !== stringMark) shape[length++] = stringMark;
    } else if (kind === role.opensName) {
      const closing = byte === 0x5b ? 0x5d : byte;
      shape[length++] = byte;
      do shape[length++] = sql[at] as number;
      while (sql[at++] !== closing && at < end);
    } else return 0;
  }
  return length > maxShapeBytes ? 0 : length;
}
