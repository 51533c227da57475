import type { Value } from '../protocol/values.ts';
import { jsonString } from './cells.ts';
import { distinctNames } from './distinct-names.ts';
import { bareValues, type JsonLayout, JsonRows } from './json-rows.ts';
import { enclosed, joined, writeText } from './long-text.ts';
import type { RowPrinter, RowTarget } from './row-printer.ts';

const spaced = { ...bareValues, betweenRows: ',', betweenValues: ', ' };
const objects: JsonLayout = { ...spaced, row: ['\n  {', '}'] };
const arrays: JsonLayout = { ...spaced, row: ['\n  [', ']'] };

/** The part of a printer that prints rows as JSON. */
export abstract class JsonPrinter {
  protected readonly target: RowTarget;
  abstract readonly json: JsonRows;

  constructor(target: RowTarget) {
    this.target = target;
  }

  row(values: readonly Value[]): Promise<void> {
    return writeText(this.target, this.json.row(values));
  }

  protected names(
    opening: string,
    columns: readonly string[],
    separator: string,
    closing: string,
  ): Promise<void> {
    return writeText(
      this.target,
      enclosed(opening, joined(columns.map(jsonString), separator), closing),
    );
  }
}

/** Prints an array with one object for each row. */
export class ObjectsPrinter extends JsonPrinter implements RowPrinter {
  /** Each column's JSON-encoded key, including the colon. */
  readonly #keys: string[] = [];
  readonly json = new JsonRows(objects, this.#keys);

  async begin(columns: readonly string[]): Promise<void> {
    for (const name of distinctNames(columns)) {
      const key = jsonString(name);
      this.#keys.push(`${typeof key === 'string' ? key : await this.#whole(key)}: `);
    }
    if (columns.length > 0) await this.target.write('[');
  }

  async end(): Promise<void> {
    if (this.#keys.length > 0) await this.target.write(this.json.count === 0 ? ']\n' : '\n]\n');
  }

  async #whole(pieces: Iterable<string>): Promise<string> {
    let text = '';
    for (const piece of pieces) {
      text += piece;
      await this.target.write('');
    }
    return text;
  }
}

/**
 * Prints an object that has the unmodified column names in `columns`, and one array per row in
 * `rows`.
 */
export class ArraysPrinter extends JsonPrinter implements RowPrinter {
  readonly json = new JsonRows(arrays);
  #hasColumns = false;

  async begin(columns: readonly string[]): Promise<void> {
    this.#hasColumns = columns.length > 0;
    if (this.#hasColumns) await this.names('{"columns": [', columns, ', ', '], "rows": [');
  }

  async end(): Promise<void> {
    if (this.#hasColumns) await this.target.write(this.json.count === 0 ? ']}\n' : '\n]}\n');
  }
}
