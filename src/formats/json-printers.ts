import type { Value } from '../protocol/values.ts';
import { jsonOf, jsonString } from './cells.ts';
import { distinctNames } from './distinct-names.ts';
import { enclosed, joined, type Text, writeText } from './long-text.ts';
import type { RowPrinter, RowTarget } from './row-printer.ts';

/** Prints an array with one object for each row. */
export class ObjectsPrinter implements RowPrinter {
  readonly #target: RowTarget;
  /** Each column's JSON-encoded key, including the colon. */
  readonly #keys: string[] = [];
  #count = 0;

  constructor(target: RowTarget) {
    this.#target = target;
  }

  async begin(columns: readonly string[]): Promise<void> {
    for (const name of distinctNames(columns)) {
      const key = jsonString(name);
      this.#keys.push(`${typeof key === 'string' ? key : await this.#whole(key)}: `);
    }
    if (columns.length > 0) await this.#target.write('[');
  }

  row(values: readonly Value[]): Promise<void> {
    const members = values.map((value, i) => enclosed(this.#keys[i] ?? '', jsonOf(value), ''));
    const opening = this.#count++ === 0 ? '\n  {' : ',\n  {';
    return writeText(this.#target, enclosed(opening, joined(members, ', '), '}'));
  }

  async end(): Promise<void> {
    if (this.#keys.length > 0) await this.#target.write(this.#count === 0 ? ']\n' : '\n]\n');
  }

  async #whole(pieces: Iterable<string>): Promise<string> {
    let text = '';
    for (const piece of pieces) {
      text += piece;
      await this.#target.write('');
    }
    return text;
  }
}

/**
 * Prints an object that has the unmodified column names in `columns`, and one array per row in
 * `rows`.
 */
export class ArraysPrinter implements RowPrinter {
  readonly #target: RowTarget;
  #hasColumns = false;
  #count = 0;

  constructor(target: RowTarget) {
    this.#target = target;
  }

  async begin(columns: readonly string[]): Promise<void> {
    this.#hasColumns = columns.length > 0;
    if (this.#hasColumns)
      await this.#list('{"columns": [', columns.map(jsonString), '], "rows": [');
  }

  row(values: readonly Value[]): Promise<void> {
    return this.#list(this.#count++ === 0 ? '\n  [' : ',\n  [', values.map(jsonOf), ']');
  }

  async end(): Promise<void> {
    if (this.#hasColumns) await this.#target.write(this.#count === 0 ? ']}\n' : '\n]}\n');
  }

  #list(opening: string, items: readonly Text[], closing: string): Promise<void> {
    return writeText(this.#target, enclosed(opening, joined(items, ', '), closing));
  }
}
