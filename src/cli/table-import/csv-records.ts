// biome-ignore lint/correctness/noUnresolvedImports: a CommonJS module, whose default export is the module
import Papa from 'papaparse';
import type { SourceText } from './source-text.ts';
import { badLine, type Chunk, countOf, maxRowLength } from './table.ts';

/** How a text is cut into records and cells. */
export interface CsvDialect {
  readonly delimiter: string;
  /** With '\n', a line may also end with CRLF. */
  readonly newline: '\n' | '\r';
}

/** The cells of one record. */
export type Cells = string[];

interface Parsed {
  readonly data: Cells[];
  readonly errors: readonly { readonly code: string; readonly row: number }[];
  readonly meta: { readonly cursor: number };
}

/** Parses a text. Unless it `isWhole`, its last line is left for the next call: see `meta.cursor`. */
export function parseCsv(text: string, dialect: CsvDialect, isWhole: boolean): Parsed {
  const parsed: Parsed = new Papa.Parser(dialect).parse(text, 0, !isWhole);
  if (!text.includes('\r')) return parsed;
  const mayBeQuoted = text.includes('\r"');
  for (const cells of parsed.data) {
    const last = cells.at(-1) ?? '';
    if (!last.endsWith('\r')) continue;
    if (mayBeQuoted && text.includes(`"${last.replaceAll('"', '""')}"`)) continue;
    cells[cells.length - 1] = last.slice(0, last.endsWith('\r\r') ? -2 : -1);
  }
  return parsed;
}

/** The number of lines that records take. */
export function linesOf(records: readonly Cells[], { newline }: CsvDialect): number {
  return records.reduce((sum, cells) => sum + 1 + countOf(cells.join(), newline), 0);
}

/** The place in a text behind so many lines. Undefined: the text has fewer. */
export function afterLines(text: string, count: number, newline: string): number | undefined {
  let at = 0;
  for (let line = 0; line < count; line++) {
    at = text.indexOf(newline, at) + 1;
    if (at === 0) return undefined;
  }
  return at;
}

/** Reads all records behind the first `skip` lines. @throws Failure for wrong quotes */
export async function* csvRecords(
  source: SourceText,
  dialect: CsvDialect,
  skip: number,
): AsyncGenerator<Chunk<Cells>> {
  let line = 1;
  let rest = '';
  const take = (isLast: boolean): Chunk<Cells> => {
    const { data, errors, meta } = parseCsv(rest, dialect, isLast);
    const first = line;
    const lineOf = (row: number): number => first + linesOf(data.slice(0, row), dialect);
    // The last line of a chunk is parsed again with the next chunk.
    const error = errors.find(({ row }) => isLast || row < data.length);
    if (error !== undefined)
      throw badLine(source.name, lineOf(error.row), quoteProblem(error.code));
    const nul = rest.indexOf('\0');
    if (nul >= 0) {
      const cause = 'a NUL character, which no text file has: see --encoding';
      throw badLine(source.name, first + countOf(rest.slice(0, nul), dialect.newline), cause);
    }
    line += countOf(rest.slice(0, meta.cursor), dialect.newline);
    rest = rest.slice(meta.cursor);
    return { rows: data, lineOf };
  };
  // A long record is parsed again only when the text has doubled, so that the time stays linear.
  let neededLength = 0;
  for await (const text of source.chunks()) {
    rest += text;
    if (line <= skip) {
      const count = Math.min(skip - line + 1, countOf(rest, dialect.newline));
      rest = rest.slice(afterLines(rest, count, dialect.newline));
      line += count;
      if (line <= skip) rest = '';
    }
    if (rest.length < neededLength) continue;
    yield take(false);
    if (rest.length > maxRowLength) {
      const cause = `a row of more than ${maxRowLength} characters, or a quote that is never closed`;
      throw badLine(source.name, line, cause);
    }
    neededLength = Math.min(2 * rest.length, maxRowLength);
  }
  yield take(true);
}

function quoteProblem(code: string): string {
  if (code === 'MissingQuotes') return 'a quote is never closed';
  return 'a cell goes on behind its closing quote: a quote inside of a cell is written twice';
}
