/**
 * The `sqlite3` output modes that `--format` doesn't offer. They print each row as soon as it
 * arrives.
 */

import { quotedName } from '../../base/sql-names.ts';
import { escapedLines } from '../../base/terminal-text.ts';
import { isNull, textOf } from '../../formats/cells.ts';
import { floatLiteral } from '../../formats/float-literal.ts';
import { enclosed, encodedText, joined, type Text, writeText } from '../../formats/long-text.ts';
import type { RowPrinter, RowTarget } from '../../formats/row-printers.ts';
import { type Cell, RowDumper } from '../../formats/sql-dump-rows.ts';
import type { Value } from '../../protocol/values.ts';

interface Query {
  readonly columns: readonly string[];
  readonly hasHeader: boolean;
}

interface LineFormat {
  header?(query: Query): Text;
  row(values: readonly Value[], query: Query, index: number): Text;
}

const plain = (value: Value): Text => (isNull(value) ? '' : textOf(value));

function literal(value: Value): Text {
  if (value.type === 'null' || isNull(value)) return 'NULL';
  if (value.type === 'float') return floatLiteral(value.value);
  if (typeof value.value !== 'string') return textOf(value);
  // `sqlite3` drops a carriage return at the end of a line.
  if (value.type === 'textWithNul' || value.rawText !== undefined || value.value.includes('\r')) {
    return enclosed(
      'CAST(',
      textOf({ type: 'blob', value: value.rawText ?? Buffer.from(value.value) }),
      ' AS TEXT)',
    );
  }
  const text = encodedText(value.value, (piece) => piece.replaceAll("'", "''"));
  return enclosed("'", text, "'");
}

function separated(separator: string, field: (value: Value) => Text): LineFormat {
  const row = (values: readonly Value[]): Text => joined(values.map(field), separator);
  return { header: ({ columns }) => row(columns.map((value) => ({ type: 'text', value }))), row };
}

function markdownRow(cells: readonly Text[]): Text {
  const inCell = (piece: string): string => piece.replaceAll('|', '\\|').replace(/\r?\n/g, '<br>');
  return enclosed(
    '| ',
    joined(
      cells.map((cell) => encodedText(cell, inCell)),
      ' | ',
    ),
    ' |',
  );
}

const lineFormats = {
  list: separated('|', plain),
  tabs: separated('\t', plain),
  quote: separated(',', literal),
  markdown: {
    header: ({ columns }) =>
      joined([markdownRow(columns), `|${'---|'.repeat(columns.length)}`], '\n'),
    row: (values) => markdownRow(values.map(plain)),
  },
  line: {
    row: (values, { columns }, index) => {
      const width = Math.max(...columns.map(({ length }) => length));
      const lines = values.map((value, i) =>
        enclosed(`${columns[i]?.padStart(width)} = `, plain(value), ''),
      );
      return enclosed(index === 0 ? '' : '\n', joined(lines, '\n'), '');
    },
  },
} as const satisfies Record<string, LineFormat>;

export type LineMode = keyof typeof lineFormats | 'insert';
export const lineModes = [...Object.keys(lineFormats), 'insert'] as readonly LineMode[];

export function isLineMode(name: string): name is LineMode {
  return lineModes.includes(name as LineMode);
}

export function linePrinter(mode: LineMode, target: RowTarget, insertInto: string): RowPrinter {
  if (mode === 'insert') return insertPrinter(target, insertInto);
  const format: LineFormat = lineFormats[mode];
  let query: Query = { columns: [], hasHeader: target.omitsHeader !== true };
  let count = 0;
  const write = (text: Text): Promise<void> =>
    writeText(
      target,
      enclosed('', target.isTerminal ? encodedText(text, escapedLines) : text, '\n'),
    );
  return {
    begin: async (columns) => {
      query = { ...query, columns };
      if (query.hasHeader && columns.length > 0 && format.header) await write(format.header(query));
    },
    row: (values) => write(format.row(values, query, count++)),
    end: async () => {},
  };
}

/** Writes rows as a dump does, so that large values load with default settings. */
function insertPrinter(target: RowTarget, table: string): RowPrinter {
  const rows = new RowDumper((piece) =>
    target.write(target.isTerminal ? escapedLines(piece.toString()) : piece.toString()),
  );
  let start = Buffer.alloc(0);
  return {
    begin: async (columns) => {
      const names = target.omitsHeader ? '' : `(${columns.map(quotedName).join()})`;
      start = Buffer.from(`INSERT INTO ${quotedName(table)}${names} VALUES(`);
    },
    row: (values) => rows.insert(start, values.map(cellIn)),
    end: () => rows.end(),
  };
}

function cellIn(value: Value): Cell {
  if (value.type === 'blob') return { type: 'blob', bytes: Buffer.from(value.value) };
  if (value.type !== 'null' && !isNull(value) && typeof value.value === 'string')
    return { type: 'text', bytes: Buffer.from(value.rawText ?? value.value) };
  return { type: 'literal', bytes: Buffer.from(literal(value) as string) };
}
