import { makeRoomFor } from './long-rows.ts';
import { TextBuilder } from './text-builder.ts';

/** A number with its original digits, or a nested object or array as compact JSON. */
export class JsonText {
  readonly kind: 'number' | 'nested';
  readonly text: string;

  constructor(kind: JsonText['kind'], text: string) {
    this.kind = kind;
    this.text = text;
  }
}

/** The value of one key. */
export type JsonMember = null | boolean | string | JsonText;

/** The members of a row, in file order. */
export type JsonRecord = readonly (readonly [key: string, member: JsonMember])[];

/** A syntax error, at an offset into the row's text. */
export class InvalidJson extends Error {
  readonly at: number;

  constructor(cause: string, at: number) {
    super(cause);
    this.at = at;
  }
}

const scalar = /true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?/y;
const words = { true: true, false: false, null: null } as const;

/**
 * Reads the object or array that is one row. `JSON.parse` would round numbers, move keys such as "2"
 * to the front, and build a tree of the nested values that is many times the size of their text.
 */
export class JsonRowReader {
  readonly #text: string;
  #at = 0;
  /** While a nested value is read, its compact form up to the offset `#copied`. */
  #nested: TextBuilder | undefined;
  #copied = 0;

  constructor(text: string) {
    this.#text = text;
  }

  /**
   * Returns the members, or an array's elements with empty keys.
   * @throws InvalidJson
   */
  members(): [key: string, member: JsonMember][] {
    const members: [string, JsonMember][] = [];
    this.#list((key) => members.push([key, this.#member()]));
    return members;
  }

  /** Reads an object or array. `readValue` must consume each value. */
  #list(readValue: (key: string) => void): void {
    const end = this.#text[this.#at++] === '{' ? '}' : ']';
    if (this.#takes(end)) return;
    do {
      const key = end === '}' ? this.#string() : '';
      if (end === '}' && !this.#takes(':')) throw new InvalidJson('":" expected', this.#at);
      readValue(key);
    } while (this.#takes(','));
    if (!this.#takes(end)) throw new InvalidJson(`"," or "${end}" expected`, this.#at);
  }

  #member(): JsonMember {
    const first = this.#peek();
    if (first === '"') return this.#string();
    if (first !== '{' && first !== '[') return this.#scalar();
    const start = this.#at;
    const isOutermost = this.#nested === undefined;
    if (isOutermost) [this.#nested, this.#copied] = [new TextBuilder(), start];
    this.#list(() => this.#member());
    if (!isOutermost) return null;
    this.#replace(this.#at, '');
    makeRoomFor(this.#at - start);
    const text = String(this.#nested);
    this.#nested = undefined;
    return new JsonText('nested', text);
  }

  #scalar(): JsonMember {
    scalar.lastIndex = this.#at;
    if (!scalar.test(this.#text)) throw new InvalidJson('a value expected', this.#at);
    const text = this.#text.slice(this.#at, scalar.lastIndex);
    this.#at = scalar.lastIndex;
    return text < 'a' ? new JsonText('number', text) : words[text as keyof typeof words];
  }

  #string(): string {
    if (this.#peek() !== '"') throw new InvalidJson('a key in quotes expected', this.#at);
    const [text, start] = [this.#text, this.#at];
    let [at, isPlain] = [start + 1, true];
    for (; at < text.length && text[at] !== '"'; at += text[at] === '\\' ? 2 : 1) {
      isPlain &&= text[at] !== '\\' && text.charCodeAt(at) >= 0x20;
    }
    this.#at = at + 1;
    if (isPlain) return text.slice(start + 1, at);
    makeRoomFor(at - start);
    try {
      const value: string = JSON.parse(text.slice(start, at + 1));
      // Decode escapes such as \u00e9, for consistency with top-level strings.
      if (this.#nested) this.#replace(start, JSON.stringify(value));
      return value;
    } catch {
      throw new InvalidJson('a string has an invalid escape or a control character', start);
    }
  }

  #takes(character: string): boolean {
    const isNext = this.#peek() === character;
    if (isNext) this.#at++;
    return isNext;
  }

  /** Skips whitespace, and returns the next character. */
  #peek(): string {
    const [text, start] = [this.#text, this.#at];
    while (text.charCodeAt(this.#at) <= 0x20 && ' \n\r\t'.includes(text.charAt(this.#at)))
      this.#at++;
    if (this.#at > start) this.#replace(start, '');
    return text.charAt(this.#at);
  }

  /** In a nested value, writes `text` instead of what has been read since `start`. */
  #replace(start: number, text: string): void {
    this.#nested?.add(this.#text.slice(this.#copied, start) + text);
    this.#copied = this.#at;
  }
}
