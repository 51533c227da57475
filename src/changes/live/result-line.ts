import { createHash } from 'node:crypto';
import { jsonOf, jsonString } from '../../formats/cells.ts';
import { distinctNames } from '../../formats/distinct-names.ts';
import { enclosed, joined, pieceLength, type Text } from '../../formats/long-text.ts';
import type { Rows, RowsReader } from '../../frontends/forwarding/wire-session.ts';
import type { Value } from '../../protocol/values.ts';
import { joined as joinedBytes } from '../../runtime/slices/long-bytes.ts';
import type { Pacer } from './pacer.ts';

/**
 * The JSON formats of a result:
 * - `json`: one object per row.
 * - `arrays`: the column names in `columns`, and one array per row.
 * - `typed`: like `arrays`, plus the declared `types`. Blobs are written as `{"base64":…}` to
 *   distinguish them from strings.
 */
export const resultFormats = ['json', 'arrays', 'typed'] as const;
export type ResultFormat = (typeof resultFormats)[number];

/**
 * A query's result as a line of JSON, without the trailing newline. Results are compared by digest.
 */
export interface Result {
  readonly line: Buffer;
  readonly digest: string;
  readonly rowCount: number;
  /** The offset of the first row in `line`. */
  readonly rowsStart: number;
}

/** Builds a `Result` from the rows of one run. */
export class ResultLine implements RowsReader {
  readonly #format: ResultFormat;
  readonly #pacer: Pacer;
  readonly #onSize: (bytes: number) => void;
  #pieces: Buffer[] = [];
  #bytes = 0;
  /** Text that has not yet been flushed to `#pieces`. */
  #tail = '';
  #hash = createHash('sha256');
  /** The prefix for each value in a row. Undefined until the first batch arrives. */
  #keys: readonly string[] | undefined;
  #rowCount = 0;
  #rowsStart = 0;

  /** @param onSize called with the line's size as it grows, and throws if the line is too long */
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

  /** Completes the line. Call this after the last batch of rows. */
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
    if (this.#tail.length <= pieceLength) return undefined;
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
