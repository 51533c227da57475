import { createHash } from 'node:crypto';
import { jsonOf, jsonString } from '../formats/cells.ts';
import { distinctNames } from '../formats/distinct-names.ts';
import { enclosed, joined, PIECE_LENGTH, type Text } from '../formats/long-text.ts';
import type { Value } from '../protocol/values.ts';
import { joined as joinedBytes } from '../runtime/slices/long-bytes.ts';
import type { Rows, RowsReader } from '../sessions/wire-session.ts';
import type { Pacer } from './pacer.ts';

/**
 * `json`: an object for each row. `arrays`: the names in `columns`, and an array for each row. `typed`: the same with the declared `types`,
 * and with `{"base64":…}` for a blob, which otherwise looks like a text.
 */
export const resultFormats = ['json', 'arrays', 'typed'] as const;
export type ResultFormat = (typeof resultFormats)[number];

/** The result of a query as JSON without a line feed. Results are equal when their digests are. */
export interface Result {
  readonly line: Buffer;
  readonly digest: string;
  readonly rowCount: number;
  /** The offset of the first row in `line`. */
  readonly rowsStart: number;
}

/** Makes a `Result` of the rows of one run. */
export class ResultLine implements RowsReader {
  readonly #format: ResultFormat;
  readonly #pacer: Pacer;
  readonly #onSize: (bytes: number) => void;
  #pieces: Buffer[] = [];
  #bytes = 0;
  /** The text behind the pieces. */
  #tail = '';
  #hash = createHash('sha256');
  /** What stands before each value of a row. Undefined: no batch has come. */
  #keys: readonly string[] | undefined;
  #rowCount = 0;
  #rowsStart = 0;

  /** @param onSize hears how the line grows, and throws when it is too long */
  constructor(format: ResultFormat, pacer: Pacer, onSize: (bytes: number) => void) {
    this.#format = format;
    this.#pacer = pacer;
    this.#onSize = onSize;
  }

  async take({ columns, rows }: Rows): Promise<void> {
    const keys = this.#keys ?? (await this.#begin(columns));
    const [opening, closing] = this.#format === 'json' ? ['{', '}'] : ['[', ']'];
    for (const row of rows) {
      const values = row.map((value, i) => enclosed(keys[i] ?? '', this.#textOf(value), ''));
      const separator = this.#rowCount++ === 0 ? '' : ',';
      const pause = this.#write(enclosed(separator + opening, joined(values, ','), closing));
      if (pause !== undefined) await pause;
    }
  }

  restart(): boolean {
    this.#pieces = [];
    this.#bytes = 0;
    this.#tail = '';
    this.#hash = createHash('sha256');
    this.#keys = undefined;
    this.#rowCount = 0;
    return true;
  }

  /** Call it after the last rows. */
  async end(): Promise<Result> {
    this.#tail += ']}';
    this.#flush();
    const line = await this.#pacer.finish(joinedBytes(this.#pieces));
    this.#pieces = [];
    const digest = this.#hash.digest('base64');
    return { line, digest, rowCount: this.#rowCount, rowsStart: this.#rowsStart };
  }

  async #begin(columns: Rows['columns']): Promise<readonly string[]> {
    const names = columns.map(({ name }) => name);
    const list = (member: string, texts: readonly string[]): Text =>
      enclosed(`"${member}":[`, joined(texts.map(jsonString), ','), '],');
    const types = columns.map(({ declaredType }) => declaredType);
    const members = [
      this.#format === 'json' ? '' : list('columns', names),
      this.#format === 'typed' ? list('types', types) : '',
    ];
    await this.#write(enclosed('{', joined(members, ''), '"rows":['));
    this.#rowsStart = this.#bytes + Buffer.byteLength(this.#tail);
    const named = this.#format === 'json' ? distinctNames(names) : [];
    this.#keys = named.map((name) => `${[...jsonString(name)].join('')}:`);
    return this.#keys;
  }

  #textOf(value: Value): Text {
    const isMarked = value.type === 'blob' && this.#format === 'typed';
    return isMarked ? enclosed('{"base64":', jsonOf(value), '}') : jsonOf(value);
  }

  #write(text: Text): Promise<void> | undefined {
    if (typeof text !== 'string') return this.#writePieces(text);
    this.#tail += text;
    if (this.#tail.length <= PIECE_LENGTH) return undefined;
    this.#flush();
    return this.#pacer.beforeStep();
  }

  async #writePieces(pieces: Iterable<string>): Promise<void> {
    for (const piece of pieces) await this.#write(piece);
  }

  #flush(): void {
    const piece = Buffer.from(this.#tail);
    this.#tail = '';
    this.#pieces.push(piece);
    this.#hash.update(piece);
    this.#bytes += piece.length;
    this.#onSize(this.#bytes);
  }
}
