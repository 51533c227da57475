import { jsonText } from '../../../base/json.ts';
import { jsonOf } from '../../../formats/cells.ts';
import { JsonPrinter } from '../../../formats/json-printers.ts';
import { bareValues, type JsonLayout, JsonRows } from '../../../formats/json-rows.ts';
import { jsonOfRows } from '../../../formats/json-transcoder.ts';
import { enclosed, writeText } from '../../../formats/long-text.ts';
import {
  type RowFormat,
  type RowPrinter,
  type RowTarget,
  rowPrinter,
} from '../../../formats/row-printers.ts';
import type { Value } from '../../../protocol/values.ts';
import type { Ran, Rows } from '../../forwarding/wire-session.ts';
import { statisticsText } from '../libsql/result.ts';
import { base64Text } from '../libsql/values.ts';

/**
 * `libsql` is the response format for `{"statements": […]}`, the original HTTP API of libSQL's
 * server.
 */
export type ResultFormat = RowFormat | 'libsql';

/** Prints the result of one statement, which is either its rows or its change counts. */
export interface ResultPrinter extends Pick<RowPrinter, 'begin'> {
  rows(batch: Rows): Promise<void>;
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

  async rows(batch: Rows): Promise<void> {
    const { json } = this.#rows;
    if (json !== undefined) await writeText(this.#target, jsonOfRows(json, batch));
    else for (const row of batch.rows) await this.#rows.row(row);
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

const libsqlRows: JsonLayout = {
  ...bareValues,
  valueText: (value) =>
    value.type === 'blob' ? enclosed('{"base64":"', base64Text(value.value), '"}') : jsonOf(value),
  betweenRows: ',',
  betweenValues: ',',
  row: ['[', ']'],
};

class LibsqlPrinter extends JsonPrinter implements ResultPrinter {
  readonly json = new JsonRows(libsqlRows);
  readonly #startedAt = performance.now();
  #hasBegun = false;

  begin(columns: readonly string[]): Promise<void> {
    this.#hasBegun = true;
    return this.names('{"results":{"columns":[', columns, ',', '],"rows":[');
  }

  rows(batch: Rows): Promise<void> {
    return writeText(this.target, jsonOfRows(this.json, batch));
  }

  async end(ran: Ran): Promise<void> {
    if (!this.#hasBegun) await this.begin([]);
    await this.target.write(`],${statisticsText(ran, this.json.count, this.#startedAt)}}}\n`);
  }
}
