import { UsageError } from '../../base/errors.ts';
import { findHeader, hasPatternsOfRows, type Role, roleOf } from './csv-header.ts';
import {
  type CsvDialect,
  CsvParser,
  type CsvRecord,
  countLines,
  filledWidthOf,
  isBlank,
  type LineRange,
  linesIn,
  widthOf,
} from './csv-records.ts';
import type { ExistingTable } from './existing-table.ts';
import type { SourceText } from './source-text.ts';
import { countOf, type Extent, MisleadingSample, type TableOptions } from './table.ts';
import { usesQuotes } from './tsv-quotes.ts';

/** The location of the table within a file, and its CSV dialect. */
export interface CsvLayout extends CsvDialect {
  /**
   * The lines from the header to the end of the file, or to the footer given by `--skip-footer`.
   */
  readonly lines: LineRange;
  /** The number of lines in the file. They are counted in advance only for `--skip-footer`. */
  readonly lineCount: number | undefined;
  /**
   * Whether quoting is assumed rather than proven. A later line may still show that quotes are
   * ordinary characters in this file.
   */
  readonly isQuoteAssumed: boolean;
  /** Whether the supposed header has the patterns of the rows, such as their email addresses. */
  readonly isHeaderLikeRows: boolean;
}

/** The start of a file, parsed with one candidate delimiter. */
interface Reading {
  readonly dialect: CsvDialect;
  /** The non-blank records, starting with the header. */
  readonly table: readonly CsvRecord[];
  readonly rival: CsvRecord | undefined;
  /**
   * Whether `rival`, the other record that could be the header, has text above numeric columns.
   * That is strong evidence that it is a header.
   */
  readonly isRivalStrong: boolean;
  readonly role: Role;
  readonly width: number;
  /** Whether the header lists columns of the existing table. */
  readonly namesColumns: boolean;
  /**
   * The record counts: `title` for those above the header, `fit` for those with the table's width,
   * and `misfit` for the rest.
   */
  readonly counts: { readonly title: number; readonly fit: number; readonly misfit: number };
}

const delimiterNames: Readonly<Record<string, string>> = {
  ',': 'commas',
  ';': 'semicolons',
  '\t': 'tabs',
  '|': 'bars',
};

/**
 * The number of characters at the start of the file that are searched for the header and the
 * layout. Rows beyond this sample are checked against that layout as they are read.
 */
const sampleLength = 64 * 1024;

/** Returns a delimiter's name for messages, such as "semicolons". */
export function nameOfDelimiter(delimiter: string): string {
  return delimiterNames[delimiter] ?? JSON.stringify(delimiter);
}

/** Describes a dialect for messages, such as "cells separated by commas and a space". */
export function describeDelimiter({ delimiter, isSpaced, newline }: CsvDialect): string {
  if (delimiter === newline) return 'one cell in each line';
  return `cells separated by ${nameOfDelimiter(delimiter)}${isSpaced ? ' and a space' : ''}`;
}

/**
 * Detects the parts of the layout that the options don't specify.
 * @throws UsageError if two interpretations fit equally well
 */
export async function detectLayout(
  source: SourceText,
  options: TableOptions,
  existing: ExistingTable | undefined,
  extent: Extent,
): Promise<CsvLayout> {
  const { isWhole, text } = await source.start(sampleLength);
  const unquoted = text.replace(/"[^"]*(?:"|$)/g, '');
  const newline = countOf(unquoted, '\r') > 3 * countOf(unquoted, '\n') ? '\r' : '\n';
  const declared = declaredDelimiter(text, options, existing);
  const lineCount = options.skipFooter ? await countLines(source, newline) : undefined;
  const range = {
    first: 1 + (options.skip ?? (declared === undefined ? 0 : 1)),
    last: (lineCount ?? Number.POSITIVE_INFINITY) - (options.skipFooter ?? 0),
  };
  const sample = new Sample(linesIn(text, 1, range, newline), range.first, options, existing);
  const given = options.quote === 'none' ? undefined : (options.quote ?? '"');
  const read = (delimiter: string, quote = given): Reading =>
    sample.read({ delimiter, newline, quote, isSpaced: false }, isWhole);

  const named = options.delimiter ?? (options.format === 'tsv' ? '\t' : declared);
  let reading =
    named === undefined ? bestReading(source.name, read) : read(named === 'none' ? newline : named);
  const { delimiter } = reading.dialect;
  const names = reading.table[0]?.cells ?? [];
  const hasApostrophes =
    names.length > 1 &&
    reading.table[0]?.quoted.length === 0 &&
    names.every((name) => /^'.*'$/.test(name));
  if (options.quote === undefined && hasApostrophes && !reading.namesColumns) {
    reading = read(delimiter, "'");
  }
  const [header] = reading.table;
  if (header === undefined) {
    const hint = range.first > 1 || lineCount ? ' between --skip and --skip-footer' : '';
    throw new UsageError(`${source.name} has no rows${hint}`);
  }
  if (reading.rival !== undefined) {
    const { line } = reading.rival;
    const above = reading.table[reading.table.indexOf(reading.rival) - 1];
    // If the first candidate for the header has a single cell, the wider lines below it can be its
    // rows only if their delimiters are ordinary text. In that case the suggested flags must also
    // include `--delimiter none`.
    const isOneColumn = header.cells.length === 1 && above?.lastLine === line - 1;
    const first = `--skip ${header.line - 1}${isOneColumn ? ' --delimiter none' : ''}`;
    throw new UsageError(
      `${source.name}: the header may be line ${header.line} or line ${line}: say which with ${first} or --skip ${line - 1}`,
    );
  }
  // Start at the header. If the file has none, start at the first line instead, because blank lines
  // at the top may then be rows.
  const lines = { ...range, first: options.header === false ? range.first : header.line };
  const isHeaderLikeRows = hasPatternsOfRows(reading.table, 0);
  const layout = { ...reading.dialect, lines, lineCount, isQuoteAssumed: false, isHeaderLikeRows };
  const isQuoteOpen = delimiter === '\t' && options.quote === undefined && layout.quote === '"';
  if (!isQuoteOpen) return layout;
  if (extent === 'sample' && !isWhole) {
    if (header.problem !== undefined) throw new MisleadingSample();
    return { ...layout, isQuoteAssumed: true };
  }
  const isQuoted = await usesQuotes(source, layout, lines, reading.width);
  return isQuoted ? layout : { ...layout, quote: undefined };
}

/**
 * Returns the delimiter declared by an Excel-style first line such as `sep=;`. Returns undefined if
 * there is none, or if that line is really the header.
 */
function declaredDelimiter(
  text: string,
  options: TableOptions,
  existing: ExistingTable | undefined,
): string | undefined {
  const [line, quote, name = '', delimiter = ''] =
    /^("?)(sep=(.))"?[,;\t]*[\r\n]/i.exec(text) ?? [];
  if (line === undefined || options.skip === 0 || existing?.find(name)) return undefined;
  // A quoted `"sep=;"` may be the name of a column rather than a delimiter declaration, since that
  // is how dqlited's own CSV output would write such a name.
  const isExported =
    quote !== '' && (options.null === '' || !text.includes(delimiter, line.length));
  return isExported ? undefined : delimiter;
}

/** The start of a file, which can be parsed in different dialects. */
class Sample {
  readonly #text: string;
  readonly #line: number;
  readonly #options: TableOptions;
  readonly #existing: ExistingTable | undefined;

  constructor(text: string, line: number, options: TableOptions, existing?: ExistingTable) {
    this.#text = text;
    this.#line = line;
    this.#options = options;
    this.#existing = existing;
  }

  /** Parses the sample with or without a space after each delimiter, whichever fits better. */
  read(dialect: CsvDialect, isWhole: boolean): Reading {
    const { header, spaced } = this.#options;
    const { delimiter } = dialect;
    const plain = this.#readAs(dialect, isWhole);
    if (spaced === false || delimiter === ' ' || !this.#text.includes(`${delimiter} `))
      return plain;
    const other = this.#readAs({ ...dialect, isSpaced: true }, isWhole);
    const isSpaced = ({ cells, quoted }: CsvRecord): boolean =>
      cells.length > 1 &&
      cells.every((cell, i) => i === 0 || (!quoted.includes(i) && /^( |$)/.test(cell)));
    const line = other.table[0]?.line;
    const first = plain.table.find((record) => record.line === line) ?? plain.table[0];
    const hasSpaces = first !== undefined && filledWidthOf(first) > 1 && isSpaced(first);
    const hasExactName = this.#existing?.allColumns.some(
      ({ name }) => name.startsWith(' ') && first?.cells.includes(name),
    );
    const isShown = hasSpaces && !hasExactName && (header !== false || plain.table.every(isSpaced));
    const fitsBetter = other.counts.fit > plain.counts.fit;
    return spaced === true || isShown || fitsBetter ? other : plain;
  }

  #readAs(dialect: CsvDialect, isWhole: boolean): Reading {
    const { header: hasHeader, skip } = this.#options;
    const parser = new CsvParser(dialect, this.#line);
    const parsed = parser.parse(this.#text, isWhole);
    // If the sample yielded no record with content, the first one may be longer than the sample, so
    // parse the part of it that is available.
    if (parsed.every(isBlank)) parsed.push(...parser.parse('', true));
    const records = parsed.filter((record) => !isBlank(record));
    const namesColumns = ({ cells }: CsvRecord): boolean =>
      hasHeader !== false &&
      cells.every((name) => name.trim() === '' || this.#existing?.find(name) !== undefined);
    const { header, rival } =
      skip === undefined && hasHeader !== false
        ? findHeader(records, dialect, namesColumns)
        : { header: 0, rival: undefined };
    const table = records.slice(header);
    const [first, second] = table;
    const width = first === undefined ? 0 : widthOf(first, hasHeader === false ? first : second);
    const misfit = table.filter(({ cells }, i) => i > 0 && cells.length !== width).length;
    return {
      dialect,
      table,
      rival: rival === undefined ? undefined : records[rival],
      isRivalStrong: rival !== undefined && roleOf(records, rival) === 'header',
      role: first === undefined ? 'unknown' : roleOf(table, 0),
      width,
      namesColumns: first !== undefined && namesColumns(first),
      counts: { title: header, fit: table.length - misfit, misfit },
    };
  }
}

/** Chooses the delimiter that fits the sample best. */
function bestReading(file: string, read: (delimiter: string) => Reading): Reading {
  const readings = Object.keys(delimiterNames).map((delimiter) => read(delimiter));
  const tabs = readings[2] as Reading;
  const fallback = /\.tsv(\.gz)?$/i.test(file) ? tabs : (readings[0] as Reading);
  let best = readings.filter(isTable);
  if (fallback.namesColumns && !best.some(({ namesColumns }) => namesColumns)) return fallback;
  // Prefer the default delimiter if it yields the existing table's columns and every line fits.
  // Otherwise a single column whose cells all end with a semicolon would be mistaken for a
  // semicolon-separated table with an empty second column.
  if (fallback.namesColumns && fallback.counts.title + fallback.counts.misfit === 0)
    return fallback;
  const merits: readonly ((reading: Reading) => number | boolean)[] = [
    ({ namesColumns }) => namesColumns,
    ({ counts, table }) => counts.title + counts.misfit === 0 && table[0]?.problem === undefined,
    ({ counts, role }) =>
      counts.title + counts.misfit > 0 && role === 'header' && counts.fit > counts.misfit,
    ({ counts }) => counts.fit - counts.misfit,
    ({ table }) => -table.filter(({ problem }) => problem !== undefined).length,
    // Cells often contain commas and semicolons, but hardly ever tabs.
    ({ dialect }) => dialect.delimiter === '\t',
  ];
  for (const merit of merits) {
    const max = Math.max(...best.map((reading) => Number(merit(reading))));
    best = best.filter((reading) => Number(merit(reading)) === max);
  }
  // If the winning delimiter leaves tabs in the header and skips title lines, the file may really
  // be a TSV file whose stray quotes made it parse badly. Keep tabs as a candidate, so that the
  // file is reported as ambiguous.
  const [winner] = best;
  const isTabbed = winner?.table[0]?.cells.some((cell) => cell.includes('\t'));
  if (best.length === 1 && isTabbed && winner !== tabs && winner?.counts.title) best.push(tabs);
  if (best.length <= 1) return best[0] ?? fallback;
  const names = best.map(({ dialect }) => nameOfDelimiter(dialect.delimiter));
  throw new UsageError(
    `the cells of ${file} may be separated by ${names.join(' or by ')}: say which with --delimiter`,
  );
}

/**
 * Returns true if the sample looks like a real table when parsed this way. Even in a single-column
 * file, a few cells may contain any given delimiter by chance.
 */
function isTable({
  counts,
  isRivalStrong,
  namesColumns,
  rival,
  role,
  table,
  width,
}: Reading): boolean {
  if (isRivalStrong) return true;
  if (
    rival !== undefined &&
    table.filter(({ cells }) => cells.length > 1).length * 2 > table.length
  ) {
    return true;
  }
  if (width < 2) return false;
  const isFirstLine = counts.title === 0 && table[1]?.cells.length === width;
  return namesColumns || isFirstLine || role === 'header' || counts.fit >= counts.misfit;
}
