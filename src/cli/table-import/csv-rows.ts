import { UsageError } from '../../base/errors.ts';
import { counted } from '../../base/trace.ts';
import { FooterJudge, isTotal, labelOf } from './csv-footer.ts';
import { type CsvLayout, nameOfDelimiter } from './csv-layout.ts';
import {
  type CsvRecord,
  csvRecords,
  isBlank,
  isEmpty,
  isLabelled,
  reachOf,
  widthOf,
} from './csv-records.ts';
import { LineAccount } from './line-account.ts';
import { OddRows } from './odd-rows.ts';
import type { SourceText } from './source-text.ts';
import { badLine, SampleMisleads, shown, type TableOptions } from './table.ts';
import { swallowedRows } from './tsv-quotes.ts';

/** A footer has at most this many records. They are held back until the file ends. */
const maxFooterRecords = 1000;
/** A footer with more lines of several cells than this may be a second table. */
const usualFooterRecords = 10;

/** The records of a file without its title, header, footer and empty rows. */
export class CsvRows {
  /** Undefined if the file has no header. */
  readonly header: CsvRecord | undefined;
  /** The header, or the first row. */
  readonly first: CsvRecord;
  readonly second: CsvRecord | undefined;
  /** The number of cells in every row. */
  readonly width: number;
  readonly source: SourceText;
  readonly layout: CsvLayout;
  readonly options: TableOptions;

  /** @throws UsageError when the file is empty */
  static async open(
    source: SourceText,
    layout: CsvLayout,
    options: TableOptions,
  ): Promise<CsvRows> {
    const records: CsvRecord[] = [];
    for await (const chunk of csvRecords(source, layout, layout.lines)) {
      records.push(...chunk.filter((record) => !isBlank(record)).slice(0, 2));
      if (records.length >= 2) break;
    }
    const [first, second] = records;
    if (first === undefined) throw new UsageError(`${source.name} has no rows`);
    return new CsvRows(source, layout, options, first, second);
  }

  private constructor(
    source: SourceText,
    layout: CsvLayout,
    options: TableOptions,
    first: CsvRecord,
    second: CsvRecord | undefined,
  ) {
    this.source = source;
    this.layout = layout;
    this.options = options;
    this.first = first;
    this.second = second;
    this.header = options.header === false ? undefined : first;
    this.width = widthOf(first, this.header && second);
    if (first.problem !== undefined) throw this.misfit(first);
    if (first.cells.some((cell) => cell.includes('\0'))) this.checkNul(first.line);
  }

  /** For messages about the header. */
  get place(): string {
    return `${this.source.name}, line ${this.first.line}`;
  }

  /** Reads the rows from the beginning of the file. */
  pass(): RowPass {
    return new RowPass(this);
  }

  /** A NUL character usually means UTF-16 or a binary file, unless the user vouches for the text. */
  checkNul(line: number): void {
    if (this.options.encoding !== undefined || this.options.null === '') return;
    const cause =
      'a NUL character, which text files rarely have: name the encoding with --encoding';
    throw badLine(this.source.name, line, cause);
  }

  /** The error for a record that is not a row of the table. */
  misfit({ cells, line, problem }: CsvRecord, footerAdvice = ''): Error {
    const { delimiter, isQuoteAssumed } = this.layout;
    if (isQuoteAssumed) return new SampleMisleads();
    const count = `${counted(cells.length, 'cell')} instead of ${this.width}, separated by ${nameOfDelimiter(delimiter)}`;
    const flags = 'see --delimiter, --quote and --skip';
    const oneColumn = this.width === 1 ? 'if each line is one cell, add --delimiter none; or ' : '';
    const advice =
      problem === undefined
        ? oneColumn + flags
        : 'if quotes are ordinary characters, add --quote none; see also --delimiter';
    return badLine(this.source.name, line, `${problem ?? count} (${footerAdvice}${advice})`);
  }
}

/** One reading of the rows, which accounts for every line of the file. */
class RowPass {
  readonly account = new LineAccount();
  /** Complete after the last chunk. */
  readonly warnings: string[] = [];
  readonly #file: CsvRows;
  #rows: CsvRecord[] = [];
  /** Records that are a footer if no ordinary row follows them. */
  #held: CsvRecord[] = [];
  #last: CsvRecord | undefined;
  #lastLine = 0;
  /** Empty lines between rows mean that an empty line does not set a footer apart. */
  #gaps = 0;
  readonly #judge: FooterJudge;
  readonly #oddRows: OddRows | undefined;
  /** The first skipped line that `--null ''` would load. */
  #firstNullLine: number | undefined;
  #firstBlankRow: number | undefined;
  /** The line of the first blank row below `#last`. */
  #blankSince: number | undefined;

  constructor(file: CsvRows) {
    this.#file = file;
    this.#judge = new FooterJudge(file.width);
    this.#oddRows = file.header && new OddRows(file.header, file.width);
  }

  /** @throws Failure for a line that is neither a row nor a footer */
  async *chunks(): AsyncGenerator<readonly CsvRecord[]> {
    const { header, layout, options, source } = this.#file;
    const { account } = this;
    const given = options.skip ?? 0;
    account.skip('--skip', 1, given);
    account.skip(options.skip === undefined ? 'title' : 'empty', given + 1, layout.lines.first - 1);
    for await (const records of csvRecords(source, layout, layout.lines)) {
      for (const record of records) {
        if (record.line === header?.line) account.headerLines = record.lastLine - record.line + 1;
        else this.#take(record);
        this.#lastLine = record.lastLine;
      }
      yield this.#rows;
      this.#rows = [];
    }
    const [firstHeld] = this.#held;
    if (firstHeld === undefined) this.#warnOfTotal();
    else this.#skipFooter(firstHeld);
    this.#warnOfBlanks();
    this.warnings.push(...(this.#oddRows?.warnings(account.rows) ?? []));
    account.skip('--skip-footer', layout.lines.last + 1, layout.lineCount ?? 0);
    yield this.#rows;
  }

  #take(record: CsvRecord): void {
    if (isBlank(record)) this.#takeBlank(record);
    else if (this.#fits(record) && !this.#mayBeFooter(record)) {
      if (this.#held.length > 0) this.#release();
      this.#addRow(record);
    } else this.#hold(record);
  }

  /** Quotes or spaces make a row of a blank line, and so does `--null ''`, which is how NULLs are exported. */
  #takeBlank(record: CsvRecord): void {
    const { options, width } = this.#file;
    const fits = this.#fits(record);
    if (!fits || (isEmpty(record) && options.null !== '')) {
      this.account.skip('empty', record.line, record.lastLine);
      if (fits && width > 1) this.#firstNullLine ??= record.line;
    } else if (this.#held.length > 0) this.#hold(record);
    else this.#addRow(record);
  }

  #hold(record: CsvRecord): void {
    if (this.#held.push(record) > maxFooterRecords) this.#release();
  }

  #fits({ cells, problem }: CsvRecord): boolean {
    return cells.length === this.#file.width && problem === undefined;
  }

  #isSetApart({ line }: CsvRecord): boolean {
    const last = this.#last ?? this.#file.header;
    return last !== undefined && line > last.lastLine + 1 && 2 * this.#gaps <= this.account.rows;
  }

  /** Whether a record that has the width of a row looks like a footer all the same. */
  #mayBeFooter(record: CsvRecord): boolean {
    if (this.#held.length === 0 && !this.#isSetApart(record)) return false;
    if (this.#last === undefined || this.#file.options.skipFooter !== undefined) return false;
    return this.#judge.mayBeFooter(record);
  }

  /** The held records turn out to lie inside the table. */
  #release(): void {
    for (const record of this.#held.splice(0)) {
      if (!this.#fits(record))
        throw this.#file.misfit(
          record,
          this.#last && 'if the table ends here, add --skip-footer; or ',
        );
      this.#addRow(record);
    }
  }

  #addRow(record: CsvRecord): void {
    const { account } = this;
    account.rows++;
    account.rowLines += record.lastLine - record.line + 1;
    this.#rows.push(record);
    // Programs that quote every cell write an empty line like this, so it still sets a footer apart.
    if (isBlank(record) && this.#file.options.null !== '') {
      this.#firstBlankRow ??= record.line;
      this.#blankSince ??= record.line;
      return;
    }
    if (record.lastLine > record.line) this.#checkSwallowing(record);
    if (this.#last !== undefined && record.line > this.#last.lastLine + 1) this.#gaps++;
    this.#judge.learn(record);
    this.#oddRows?.learn(record);
    this.#last = record;
    this.#blankSince = undefined;
  }

  #checkSwallowing(record: CsvRecord): void {
    const { layout, options } = this.#file;
    if (options.quote !== undefined || this.warnings.length > 0) return;
    if (swallowedRows(record, layout) === undefined) return;
    if (layout.isQuoteAssumed) throw new SampleMisleads();
    this.warnings.push(
      `lines ${record.line}-${record.lastLine} are one row because of quotes, although each could be a row (see --quote none)`,
    );
  }

  #warnOfBlanks(): void {
    if (this.#firstBlankRow !== undefined) {
      this.warnings.push(
        `lines with only spaces or "" in their cells were loaded as rows, first line ${this.#firstBlankRow}`,
      );
    }
    if (this.#firstNullLine !== undefined) {
      this.warnings.push(
        `lines with only delimiters were skipped, first line ${this.#firstNullLine} (--null '' loads them as rows of NULLs)`,
      );
    }
  }

  /** The flag that makes the table end before `line`. */
  #flagFor(line: number): string {
    return `--skip-footer ${this.#lastLine - line + 1 + (this.#file.options.skipFooter ?? 0)}`;
  }

  #warnOfTotal(): void {
    const last = this.#last;
    if (last === undefined || this.#file.options.skipFooter !== undefined || !isTotal(last)) return;
    const advice = this.account.rows > 1 ? ` (${this.#flagFor(last.line)} leaves it out)` : '';
    this.warnings.push(
      `the last row begins with ${shown(labelOf(last))}, and was loaded like the others${advice}`,
    );
  }

  /** Decides about the records that are still held at the end of the file. */
  #skipFooter(first: CsvRecord): void {
    const { options, source } = this.#file;
    const held = this.#held;
    const start = this.#blankSince ?? first.line;
    if (held.every((record) => this.#fits(record))) {
      throw new UsageError(
        `${source.name}, line ${first.line}: ${shown(labelOf(first))} may begin a footer or a row: say which with ${this.#flagFor(start)} or --skip-footer 0`,
      );
    }
    const isSetApart = this.#isSetApart(first);
    const isFooter = held.every(
      (record) => !this.#fits(record) && this.#judge.isRemark(record, isSetApart),
    );
    const tabular = held.filter((record) => reachOf(record) > 1 && !isLabelled(record)).length;
    const mayBeTable = tabular > 2 && tabular > Math.min(this.account.rows, usualFooterRecords);
    if (!isFooter || mayBeTable || options.skipFooter !== undefined) {
      const misfit = held.find((record) => !this.#fits(record)) ?? first;
      // Without a row above it, a footer would leave nothing to load.
      const advice =
        this.#last && `if the table ends before line ${start}, add ${this.#flagFor(start)}; or `;
      throw this.#file.misfit(misfit, advice);
    }
    for (const { lastLine, line } of held) this.account.skip('footer', line, lastLine);
  }
}
