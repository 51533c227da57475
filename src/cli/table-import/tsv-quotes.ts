import { UsageError } from '../../base/errors.ts';
import {
  type CsvDialect,
  type CsvRecord,
  csvRecords,
  isBlank,
  isFigure,
  type LineRange,
  linesOf,
} from './csv-records.ts';
import type { SourceText } from './source-text.ts';

/**
 * If a record spans several lines and each of them would be a complete row by itself, returns the
 * cells of those lines. Such a record suggests that a stray quote has swallowed the rows below it.
 * Returns undefined for any other record.
 */
export function swallowedRows(
  record: CsvRecord,
  dialect: CsvDialect,
): (readonly string[])[] | undefined {
  const { cells, lastLine, line } = record;
  if (lastLine === line || cells.length < 2) return undefined;
  const rows = linesOf(record, dialect)
    .filter((one) => !isBlank(one))
    .map((one) => one.cells);
  return rows.length > 1 && rows.every(({ length }) => length === cells.length) ? rows : undefined;
}

/**
 * Spreadsheets quote TSV cells as in CSV, while databases and scripts write quotes as ordinary
 * characters. This parses the whole file both ways to find out which applies.
 * @throws UsageError if both ways give complete but different rows
 */
export async function usesQuotes(
  source: SourceText,
  dialect: CsvDialect,
  range: LineRange,
  width: number,
): Promise<boolean> {
  const isMisfit = (record: CsvRecord): boolean =>
    record.problem !== undefined || (record.cells.length !== width && !isBlank(record));
  let misfits = 0;
  let swallowing: CsvRecord | undefined;
  let hasQuotedCell = false;
  for await (const records of csvRecords(source, dialect, range)) {
    for (const record of records) {
      if (record.line === range.first && record.quoted.length === width) return true;
      if (isMisfit(record)) misfits++;
      else if (swallowedRows(record, dialect)) swallowing ??= record;
      else hasQuotedCell ||= record.quoted.some((i) => /["\t\n]/.test(record.cells[i] ?? ''));
    }
  }
  if (misfits === 0 && swallowing === undefined) return true;
  let plainMisfits = 0;
  for await (const records of csvRecords(source, { ...dialect, quote: undefined }, range)) {
    plainMisfits += records.filter(isMisfit).length;
  }
  if (plainMisfits !== misfits) return misfits < plainMisfits;
  if (swallowing === undefined) return true;
  // Decide whether the lines inside the quotes are separate rows or the text of one cell. If they
  // all have a number in the same column, they are probably rows, so quotes are ordinary
  // characters. That conclusion does not hold if some other cell needs its quotes, which proves
  // that the file uses quoting.
  const rows = swallowedRows(swallowing, dialect) ?? [];
  const linesUp = swallowing.cells.some((_, i) => rows.every((row) => isFigure(row[i])));
  if (linesUp && !hasQuotedCell) return false;
  throw new UsageError(
    `${source.name}, line ${swallowing.line}: a quote may begin a cell that ends in line ${swallowing.lastLine}, or be an ordinary character: say which with --quote '"' or --quote none`,
  );
}
