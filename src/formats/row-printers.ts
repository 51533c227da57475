import { CsvPrinter, SpreadsheetPrinter } from './csv-printer.ts';
import { ArraysPrinter, ObjectsPrinter } from './json-printers.ts';
import type { RowPrinter, RowTarget } from './row-printer.ts';
import { TablePrinter } from './table-printer.ts';

export type { RowPrinter, RowTarget };

/** The values of `--format`. */
export const rowFormats = ['table', 'json', 'csv', 'arrays', 'spreadsheet'] as const;
export type RowFormat = (typeof rowFormats)[number];

const printers: { readonly [Format in RowFormat]: new (target: RowTarget) => RowPrinter } = {
  table: TablePrinter,
  json: ObjectsPrinter,
  csv: CsvPrinter,
  arrays: ArraysPrinter,
  spreadsheet: SpreadsheetPrinter,
};

/** Creates a printer for the rows of one query. */
export function rowPrinter(format: RowFormat, target: RowTarget): RowPrinter {
  return new printers[format](target);
}
