import { UsageError } from '../../base/errors.ts';
import { afterLines, type Cells, type CsvDialect, linesOf, parseCsv } from './csv-records.ts';
import type { SourceText } from './source-text.ts';
import { countOf, type TableOptions } from './table.ts';

/** Where the table is in a file, and how its cells are separated. */
export interface CsvLayout extends CsvDialect {
  /** The number of lines above the table. */
  readonly skip: number;
}

const delimiterNames: Readonly<Record<string, string>> = {
  ',': 'commas',
  ';': 'semicolons',
  '\t': 'tabs',
  '|': 'bars',
};

/** So many characters and records from the beginning decide. */
const sampleLength = 64 * 1024;
const sampleRecords = 200;

/** For the user: "semicolons". */
export function nameOfDelimiter(delimiter: string): string {
  return delimiterNames[delimiter] ?? JSON.stringify(delimiter);
}

/** Detects what the options do not say. @throws UsageError when two delimiters fit equally well */
export async function detectLayout(source: SourceText, options: TableOptions): Promise<CsvLayout> {
  const { isWhole, text } = await source.start(sampleLength);
  const newline = countOf(text, '\r') > 3 * countOf(text, '\n') ? '\r' : '\n';
  // Excel reads such a first line.
  const declared = /^"?sep=(.)"?[,;\t]*[\r\n]/i.exec(text)?.[1];
  const skipped = options.skip ?? (declared === undefined ? 0 : 1);
  const sample = text.slice(afterLines(text, skipped, newline) ?? 0);
  const recordsWith = (delimiter: string): Cells[] =>
    parseCsv(sample, { delimiter, newline }, isWhole).data.slice(0, sampleRecords);
  const named = options.delimiter ?? (options.format === 'tsv' ? '\t' : declared);
  const delimiter = named ?? bestDelimiter(source.name, recordsWith);
  const dialect = { delimiter, newline } as const;
  if (options.skip !== undefined || options.header === false) return { ...dialect, skip: skipped };
  return { ...dialect, skip: skipped + linesOf(titleOf(recordsWith(delimiter)), dialect) };
}

/** The delimiter with which most records have the same number of cells. */
function bestDelimiter(file: string, recordsWith: (delimiter: string) => Cells[]): string {
  const fits = Object.keys(delimiterNames)
    .map((delimiter) => {
      const widths = recordsWith(delimiter)
        .filter((cells) => !isBlank(cells))
        .map(({ length }) => length);
      const width = commonest(widths);
      const share = widths.filter((one) => one === width).length / widths.length;
      return { delimiter, width, share };
    })
    .filter(({ width }) => width > 1)
    .sort((a, b) => b.share - a.share);
  const best = fits
    .filter(({ share }) => share === fits[0]?.share)
    .map(({ delimiter }) => delimiter);
  // Cells have commas and semicolons, but hardly tabs.
  if (best.includes('\t')) return '\t';
  if (best.length <= 1) return best[0] ?? (/\.tsv(\.gz)?$/i.test(file) ? '\t' : ',');
  throw new UsageError(
    `the cells of ${file} may be separated by ${best.map(nameOfDelimiter).join(' or by ')}: say which with --delimiter`,
  );
}

/**
 * The records above the header: a title has only its first cell, and other short records count when an empty line sets them apart. A header that
 * merely lacks a name is no title.
 */
function titleOf(records: readonly Cells[]): Cells[] {
  const reaches = records.map(reachOf);
  // Rows may leave their last cells empty, so the widest record that is not longer than most decides.
  const length = commonest(records.filter((cells) => !isBlank(cells)).map((cells) => cells.length));
  const width = Math.max(0, ...reaches.filter((reach) => reach <= length));
  const above = reaches.slice(
    0,
    Math.max(
      0,
      reaches.findIndex((reach) => reach >= width),
    ),
  );
  let count = above.lastIndexOf(0) + 1;
  while (above[count] === 1) count++;
  return records.slice(0, count);
}

/** The number of cells up to the last one that is not empty. */
export function reachOf(cells: Cells): number {
  return cells.findLastIndex((cell) => cell.trim() !== '') + 1;
}

/** Spreadsheets save an empty row with its delimiters. */
export function isBlank(cells: Cells): boolean {
  return cells.every((cell) => cell.trim() === '');
}

/** Of equally common numbers, the largest. */
function commonest(numbers: readonly number[]): number {
  const counts = new Map<number, number>();
  for (const number of numbers) counts.set(number, (counts.get(number) ?? 0) + 1);
  return [...counts].sort(([a, aCount], [b, bCount]) => bCount - aCount || b - a)[0]?.[0] ?? 0;
}
