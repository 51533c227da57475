/**
 * A column value with its type code. Only the code distinguishes a number from a Unix time (9) or a
 * boolean (11).
 */
export interface WireValue {
  readonly code: number;
  readonly value: null | number | bigint | string | Buffer;
}

/** The contents of a ROWS response. */
export interface WireRows {
  readonly names: readonly string[];
  readonly rows: readonly (readonly WireValue[])[];
  /** `part` means that more rows follow in the next message. */
  readonly marker: 'done' | 'part';
  /** The body offsets of the padding after blobs, where a server may send arbitrary bytes. */
  readonly paddings: readonly (readonly [from: number, to: number])[];
}

const done = 0xffffffffffffffffn;
const part = 0xeeeeeeeeeeeeeeeen;

/**
 * Decodes the body of a ROWS response.
 * @throws Error if the body is malformed
 */
export function decodeRows(body: Buffer): WireRows {
  const cursor = new Cursor(body);
  const names: string[] = [];
  const columns = Number(cursor.word());
  for (let i = 0; i < columns; i++) names.push(cursor.text());
  const rows: WireValue[][] = [];
  for (;;) {
    const word = cursor.peek();
    if (word === done || word === part) {
      cursor.word();
      if (cursor.left !== 0) throw new Error(`${cursor.left} bytes after the marker`);
      return { names, rows, marker: word === done ? 'done' : 'part', paddings: cursor.paddings };
    }
    rows.push(cursor.row(columns));
  }
}

class Cursor {
  readonly paddings: [number, number][] = [];
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get left(): number {
    return this.#bytes.length - this.#at;
  }

  peek(): bigint {
    return this.#bytes.readBigUInt64LE(this.#at);
  }

  word(): bigint {
    const word = this.peek();
    this.#at += 8;
    return word;
  }

  text(): string {
    const end = this.#bytes.indexOf(0, this.#at);
    if (end < 0) throw new Error('text without its closing zero');
    const value = this.#bytes.toString('utf8', this.#at, end);
    this.#at += Math.ceil((end - this.#at + 1) / 8) * 8;
    return value;
  }

  blob(): Buffer {
    const size = Number(this.word());
    const value = this.#bytes.subarray(this.#at, this.#at + size);
    const end = this.#at + Math.ceil(size / 8) * 8;
    if (value.length !== size) throw new Error('blob longer than the message');
    this.paddings.push([this.#at + size, end]);
    this.#at = end;
    return value;
  }

  row(columns: number): WireValue[] {
    const codes = this.#at;
    this.#at += Math.ceil(Math.ceil(columns / 2) / 8) * 8;
    const row: WireValue[] = [];
    for (let i = 0; i < columns; i++) {
      const pair = this.#bytes.readUInt8(codes + (i >> 1));
      const code = i % 2 === 0 ? pair & 15 : pair >> 4;
      row.push({ code, value: this.#value(code) });
    }
    return row;
  }

  #value(code: number): WireValue['value'] {
    switch (code) {
      case 1:
      case 9:
      case 11:
        return BigInt.asIntN(64, this.word());
      case 2: {
        const value = this.#bytes.readDoubleLE(this.#at);
        this.#at += 8;
        return value;
      }
      case 3:
      case 10:
        return this.text();
      case 4:
        return this.blob();
      case 5:
        this.word();
        return null;
      default:
        throw new Error(`type code ${code} in a row`);
    }
  }
}
