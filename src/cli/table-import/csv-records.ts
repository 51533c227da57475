import { makeRoomFor } from './long-rows.ts';
import type { SourceText } from './source-text.ts';
import { countOf, maxRowLength } from './table.ts';
import { TextBuilder } from './text-builder.ts';

/** Describes how a file is split into records and cells. */
export interface CsvDialect {
  /**
   * The character that separates cells. If each line is a single cell, it is set to the same value
   * as `newline`.
   */
  readonly delimiter: string;
  /** The line terminator. With '\n', a line may also end with CRLF. */
  readonly newline: '\n' | '\r';
  /** Undefined if quotes are ordinary characters. */
  readonly quote: string | undefined;
  /** Whether each delimiter is followed by a space that is not part of the next cell. */
  readonly isSpaced: boolean;
}

/** One record of a file. It spans several lines if a quoted cell contains line breaks. */
export interface CsvRecord {
  readonly cells: readonly string[];
  readonly line: number;
  readonly lastLine: number;
  /** The indexes of the quoted cells, which distinguish `""` from an empty cell. */
  readonly quoted: readonly number[];
  /**
   * A description of the record's quoting error, if it has one. Such a record is always a single
   * line, and its cells are split as if quotes were ordinary characters.
   */
  readonly problem: string | undefined;
}

/** An inclusive range of line numbers. */
export interface LineRange {
  readonly first: number;
  readonly last: number;
}

/** Bounds the lines and the extra cells that `linesOf` makes of one long value. */
const maxSplit = 256;
const noneQuoted: readonly number[] = [];
const carriageReturn = 13;
const lineFeed = 10;

const problems = {
  unclosed: 'a quote is never closed',
  continued: 'a cell continues after its closing quote: a quote inside a cell must be doubled',
  tooLong: `a row of more than ${maxRowLength} characters, or a quote that is never closed`,
};

/**
 * Splits CSV text into records, and resumes after a line with broken quotes, which may be just a
 * title. We don't use csv-parse 7.0.3 because it is too slow: with it, importing 400 000 rows like
 * those of bench/loading.ts takes 3.3 s of CPU time instead of 2.2 s, and 14 s if it also reports
 * which cells were quoted, which is what tells NULL from an empty string.
 */
export class CsvParser {
  /** The number of the next line. */
  line: number;
  readonly #dialect: CsvDialect;
  #text = '';
  #at = 0;
  #isWhole = false;
  #nextDelimiter = -1;

  constructor(dialect: CsvDialect, line: number) {
    this.#dialect = dialect;
    this.line = line;
  }

  /** The length of the incomplete record that is waiting for more input. */
  get pendingLength(): number {
    return this.#text.length - this.#at;
  }

  /** Returns the records completed by `more`. Set `isLast` at the end of the input. */
  parse(more: string, isLast: boolean): CsvRecord[] {
    const { newline, quote } = this.#dialect;
    makeRoomFor(this.pendingLength + more.length);
    const text = this.#text.slice(this.#at) + more;
    [this.#text, this.#at, this.#isWhole] = [text, 0, isLast];
    this.#nextDelimiter = -1;
    const records: CsvRecord[] = [];
    let nextQuote = quote === undefined ? -1 : text.indexOf(quote);
    for (;;) {
      if (newline === '\r' && text.charCodeAt(this.#at) === lineFeed) this.#at++;
      if (this.#at >= text.length) break;
      const end = this.#endOfLine(this.#at);
      if (nextQuote >= 0 && nextQuote < this.#at) nextQuote = text.indexOf(quote ?? '', this.#at);
      let record: CsvRecord | undefined;
      if (end >= 0) {
        const hasQuote = nextQuote >= 0 && nextQuote < end;
        record = hasQuote ? this.#withQuotes(end) : this.#plain(end, undefined);
      }
      if (record === undefined && this.pendingLength <= maxRowLength) break;
      records.push(record ?? this.#plain(end < 0 ? text.length : end, problems.tooLong));
    }
    makeRoomFor(text.length);
    return records;
  }

  /** Returns the position of the end of the line, or -1 if the line continues in the next chunk. */
  #endOfLine(from: number): number {
    const end = this.#text.indexOf(this.#dialect.newline, from);
    return end < 0 && this.#isWhole ? this.#text.length : end;
  }

  /**
   * Returns the last cell of a line. Up to two carriage returns are stripped, because writing CRLF
   * to a text stream on Windows produces CR CR LF.
   */
  #lastCell(start: number, lineEnd: number): string {
    let end = lineEnd;
    while (end > start && end > lineEnd - 2 && this.#text.charCodeAt(end - 1) === carriageReturn) {
      end--;
    }
    return this.#text.slice(start, end);
  }

  #plain(end: number, problem: string | undefined): CsvRecord {
    const { delimiter, isSpaced } = this.#dialect;
    const text = this.#text;
    const cells: string[] = [];
    let at = this.#at;
    // This loop is faster than `split`. Caching the position of the next delimiter keeps it linear.
    for (;;) {
      if (this.#nextDelimiter < at) {
        const found = text.indexOf(delimiter, at);
        this.#nextDelimiter = found < 0 ? text.length : found;
      }
      if (this.#nextDelimiter >= end) break;
      cells.push(text.slice(at, this.#nextDelimiter));
      at = this.#nextDelimiter + delimiter.length;
      if (isSpaced && text[at] === ' ') at++;
    }
    cells.push(this.#lastCell(at, end));
    this.#at = end + 1;
    const line = this.line++;
    return { cells, line, lastLine: line, quoted: noneQuoted, problem };
  }

  /** Parses a record that contains quotes. Returns undefined if it continues in the next chunk. */
  #withQuotes(firstEnd: number): CsvRecord | undefined {
    const { delimiter, isSpaced, newline, quote = '' } = this.#dialect;
    const text = this.#text;
    const cells: string[] = [];
    const quoted: number[] = [];
    let lastLine = this.line;
    let lineEnd = firstEnd;
    for (let at = this.#at; ; at += delimiter.length) {
      if (isSpaced && cells.length > 0 && text[at] === ' ') at++;
      let open = at;
      while (isSpaced && text[open] === ' ') open++;
      if (text[open] !== quote) {
        const end = text.indexOf(delimiter, at);
        if (end < 0 || end >= lineEnd) {
          cells.push(this.#lastCell(at, lineEnd));
          break;
        }
        cells.push(text.slice(at, end));
        at = end;
        continue;
      }
      const first = text.indexOf(quote, open + 1);
      let close = first;
      while (close >= 0 && text[close + 1] === quote) close = text.indexOf(quote, close + 2);
      if (close < 0) return this.#isWhole ? this.#plain(firstEnd, problems.unclosed) : undefined;
      const cell = text.slice(open + 1, close);
      if (close > lineEnd) {
        lineEnd = this.#endOfLine(close);
        if (lineEnd < 0) return undefined;
        lastLine += countOf(cell, newline);
      }
      quoted.push(cells.length);
      cells.push(close === first ? cell : undoubled(cell, quote));
      at = close + 1;
      while (at < lineEnd && !text.startsWith(delimiter, at) && text.charAt(at).trim() === '') at++;
      if (at === lineEnd) break;
      if (!text.startsWith(delimiter, at)) return this.#plain(firstEnd, problems.continued);
    }
    const { line } = this;
    this.#at = lineEnd + 1;
    this.line = lastLine + 1;
    return { cells, line, lastLine, quoted, problem: undefined };
  }
}

/** Replaces each pair of quotes with one. `replaceAll` would take dozens of bytes for each. */
function undoubled(cell: string, quote: string): string {
  const text = new TextBuilder();
  let from = 0;
  for (let at = cell.indexOf(quote); at >= 0; at = cell.indexOf(quote, from)) {
    text.add(cell.slice(from, at + 1));
    from = at + 2;
  }
  makeRoomFor(cell.length);
  return text + cell.slice(from);
}

/** Returns the part of `text` that lies within `range`, given that `text` starts on line `line`. */
export function linesIn(text: string, line: number, range: LineRange, newline: string): string {
  const after = (count: number): number => {
    let at = 0;
    for (let i = 0; i < count; i++) {
      at = text.indexOf(newline, at) + 1;
      if (at === 0) return text.length;
    }
    return at;
  };
  const end = Number.isFinite(range.last) ? after(range.last - line + 1) : text.length;
  return text.slice(after(range.first - line), end);
}

/** Counts the lines in a file. A trailing line break doesn't start another line. */
export async function countLines(source: SourceText, newline: string): Promise<number> {
  let count = 0;
  let isOpen = false;
  for await (const text of source.chunks()) {
    count += countOf(text, newline);
    if (text !== '') isOpen = !text.endsWith(newline) && !text.endsWith('\n');
  }
  return count + Number(isOpen);
}

/** Reads the records in a range of lines, a chunk at a time. */
export async function* csvRecords(
  source: SourceText,
  dialect: CsvDialect,
  range: LineRange,
): AsyncGenerator<CsvRecord[]> {
  const parser = new CsvParser(dialect, range.first);
  let line = 1;
  let waiting = '';
  for await (const text of source.chunks()) {
    const isCut = line < range.first || Number.isFinite(range.last);
    waiting += isCut ? linesIn(text, line, range, dialect.newline) : text;
    if (isCut) line += countOf(text, dialect.newline);
    // An incomplete record is parsed again from its start whenever more text is added. To keep the
    // total time linear, wait until enough text has accumulated to double its length.
    const { pendingLength } = parser;
    if (waiting.length < Math.min(pendingLength, maxRowLength - pendingLength)) continue;
    const records = parser.parse(waiting, false);
    waiting = '';
    yield records;
  }
  yield parser.parse(waiting, true);
}

/** Reads the lines in a range verbatim. */
export async function readLines(
  source: SourceText,
  newline: CsvDialect['newline'],
  range: LineRange,
): Promise<string[]> {
  const dialect = { delimiter: newline, newline, quote: undefined, isSpaced: false };
  const lines: string[] = [];
  for await (const records of csvRecords(source, dialect, range)) {
    lines.push(...records.map(({ cells }) => cells.join('')));
    if (lines.length > range.last - range.first) break;
  }
  return lines;
}

/** Splits a multi-line quoted record into one record per line, up to `maxSplit`. */
export function linesOf(record: CsvRecord, { delimiter, newline }: CsvDialect): CsvRecord[] {
  if (record.lastLine === record.line) return [record];
  const texts = record.cells.join(delimiter).split(newline, maxSplit);
  return texts.map((text, i) => ({
    cells: text.split(delimiter, record.cells.length + maxSplit),
    line: record.line + i,
    lastLine: record.line + i,
    quoted: noneQuoted,
    problem: undefined,
  }));
}

/** Returns the number of cells up to and including the last non-blank one. */
export function filledWidthOf({ cells }: CsvRecord): number {
  return cells.findLastIndex((cell) => cell.trim() !== '') + 1;
}

/**
 * Returns true if all cells are empty or whitespace. Such a record says nothing about the layout,
 * but may be a row.
 */
export function isBlank({ cells }: CsvRecord): boolean {
  return cells.every((cell) => cell.trim() === '');
}

/**
 * Returns the number of cells per row. Either the header or the rows may have trailing delimiters
 * that the other lacks.
 */
export function widthOf(header: CsvRecord, next: CsvRecord = header): number {
  const agree =
    next.cells.length >= filledWidthOf(header) && filledWidthOf(next) <= header.cells.length;
  return (agree ? next : header).cells.length;
}

/**
 * Returns true if a record starts with a label such as "Account:", or is a comment that starts with
 * "#". A "#" followed by a digit, as in "#1", is taken to be an id rather than a comment.
 */
export function isLabelled({ cells }: CsvRecord): boolean {
  return /^\s*#(?!\d)|:\s*$/.test(cells[0] ?? '');
}

/** Returns true if a record is a single cell, or a sentence that was split at its punctuation. */
export function isProse({ cells }: CsvRecord): boolean {
  return cells.every((cell, i) => i === 0 || cell === '' || cell.startsWith(' '));
}

const amountOrTime =
  /^\s*[-+−(]?\s?(?:[A-Z]{3} |\p{Sc} ?)?[-+]?\.?\d[\d\s.,:/'’TZeE+-]*(?:\p{Sc}|%|[A-Z]{3}|[AP]M)?\)?\s*$/u;
const dateInWords = /^\s*(?:\d\d?\.?[ -]\p{L}{3,9}\.?[ -]|\p{L}{3,9}\.? \d\d?,? )\d{2,4}\s*$/u;

/**
 * Returns true if a cell looks like a number, an amount or a date, as opposed to a name or a label.
 */
export function isFigure(cell: string | undefined): boolean {
  if (cell === undefined || cell.length > 40) return false;
  return amountOrTime.test(cell) || dateInWords.test(cell);
}
