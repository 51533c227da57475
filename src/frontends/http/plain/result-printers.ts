import { jsonText } from '../../../base/json.ts';
import { jsonOf, jsonString } from '../../../formats/cells.ts';
import { enclosed, joined, type Text, writeText } from '../../../formats/long-text.ts';
import {
  type RowFormat,
  type RowPrinter,
  type RowTarget,
  rowPrinter,
} from '../../../formats/row-printers.ts';
import type { Value } from '../../../protocol/values.ts';
import type { Ran } from '../../forwarding/wire-session.ts';
import { statisticsText } from '../libsql/result.ts';
import { base64Text } from '../libsql/values.ts';

/**
 * `libsql` is the response format for `{"statements": […]}`, the original HTTP API of libSQL's
 * server.
 */
export type ResultFormat = RowFormat | 'libsql';

/** Prints the result of one statement, which is either its rows or its change counts. */
export interface ResultPrinter extends Pick<RowPrinter, 'begin' | 'row'> {
  end(ran: Ran): Promise<void>;
}

/**
 * Creates the printer for one statement. Call it when the statement starts, because it may time the
 * statement.
 */
export function resultPrinter(format: ResultFormat, target: RowTarget): ResultPrinter {
  return format === 'libsql' ? new LibsqlPrinter(target) : new RowsOrCounts(format, target);
}

/** Returns true for formats in which several results are combined into a JSON array. */
export function isJson(format: ResultFormat): boolean {
  return format === 'json' || format === 'arrays' || format === 'libsql';
}

class RowsOrCounts implements ResultPrinter {
  readonly #format: RowFormat;
  readonly #target: RowTarget;
  readonly #rows: RowPrinter;
  #hasNoColumns = false;

  constructor(format: RowFormat, target: RowTarget) {
    this.#format = format;
    this.#target = target;
    this.#rows = rowPrinter(format, target);
  }

  begin(columns: readonly string[]): Promise<void> {
    this.#hasNoColumns = columns.length === 0;
    return this.#rows.begin(columns);
  }

  row(values: readonly Value[]): Promise<void> {
    return this.#rows.row(values);
  }

  end(ran: Ran): Promise<void> {
    const ended = this.#rows.end();
    return this.#hasNoColumns ? ended.then(() => this.#writeCounts(ran)) : ended;
  }

  async #writeCounts({ insertedRowid, rowsAffected }: Ran): Promise<void> {
    const counts: readonly (readonly [string, Value])[] = [
      ['rowsAffected', { type: 'integer', value: rowsAffected }],
      [
        'lastInsertId',
        insertedRowid === undefined ? { type: 'null' } : { type: 'integer', value: insertedRowid },
      ],
    ];
    if (isJson(this.#format)) {
      const members = counts.map(
        ([name, value]) => `${jsonText(name)}: ${'value' in value ? value.value : null}`,
      );
      await this.#target.write(`{${members.join(', ')}}\n`);
      return;
    }
    const printer = rowPrinter(this.#format, this.#target);
    await printer.begin(counts.map(([name]) => name));
    await printer.row(counts.map(([, value]) => value));
    await printer.end();
  }
}

class LibsqlPrinter implements ResultPrinter {
  readonly #target: RowTarget;
  readonly #startedAt = performance.now();
  #hasBegun = false;
  #rowCount = 0;

  constructor(target: RowTarget) {
    this.#target = target;
  }

  begin(columns: readonly string[]): Promise<void> {
    this.#hasBegun = true;
    return this.#list('{"results":{"columns":[', columns.map(jsonString), '],"rows":[');
  }

  row(values: readonly Value[]): Promise<void> {
    const cells = values.map((value) =>
      value.type === 'blob'
        ? enclosed('{"base64":"', base64Text(value.value), '"}')
        : jsonOf(value),
    );
    return this.#list(this.#rowCount++ === 0 ? '[' : ',[', cells, ']');
  }

  async end(ran: Ran): Promise<void> {
    if (!this.#hasBegun) await this.begin([]);
    await this.#target.write(`],${statisticsText(ran, this.#rowCount, this.#startedAt)}}}\n`);
  }

  #list(opening: string, items: readonly Text[], closing: string): Promise<void> {
    return writeText(this.#target, enclosed(opening, joined(items, ','), closing));
  }
}
