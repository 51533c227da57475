import { UsageError } from '../../base/errors.ts';
import { counted } from '../../base/trace.ts';
import { FooterJudge, isTotal, labelOf } from './csv-footer.ts';
import { type CsvLayout, nameOfDelimiter } from './csv-layout.ts';
import {
  type CsvRecord,
  csvRecords,
  filledWidthOf,
  isBlank,
  isLabelled,
  widthOf,
} from './csv-records.ts';
import { LineAccount } from './line-account.ts';
import { startOf } from './long-rows.ts';
import { OddRows } from './odd-rows.ts';
import type { SourceText } from './source-text.ts';
import { badLine, MisleadingSample, shown, type TableOptions } from './table.ts';
import { swallowedRows } from './tsv-quotes.ts';

/**
 * The maximum number of records in a footer. The limit bounds memory, because records that may be a
 * footer are buffered until the end of the file.
 */
const maxFooterRecords = 1000;
/** A footer with more multi-cell lines than this may really be a second table. */
const usualFooterRecords = 10;

/** The data rows of a file, without its title, header, footer and empty rows. */
export class CsvRows {
  /** Undefined if the file has no header. */
  readonly header: CsvRecord | undefined;
  /** The header, or the first row if there is none. */
  readonly first: CsvRecord;
  /** The next record, with only the start of each cell. */
  readonly second: CsvRecord | undefined;
  /** The number of cells in every row. */
  readonly width: number;
  readonly source: SourceText;
  readonly layout: CsvLayout;
  readonly options: TableOptions;
  /**
   * Whether cells are read as dqlited's own CSV output writes them, with `""` for the empty string
   * and nothing for NULL. `--null ''` asks for this, unless the file quotes every cell.
   */
  readonly isExact: boolean;

  /** @throws UsageError if the file is empty */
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
    const isExact =
      options.null === '' &&
      (options.quotedText === true || !(await quotesEveryCell(source, layout)));
    return new CsvRows(source, layout, options, [first, second], isExact);
  }

  private constructor(
    source: SourceText,
    layout: CsvLayout,
    options: TableOptions,
    [first, second]: readonly [CsvRecord, CsvRecord | undefined],
    isExact: boolean,
  ) {
    this.isExact = isExact;
    this.source = source;
    this.layout = layout;
    this.options = options;
    this.first = first;
    this.second = second && { ...second, cells: second.cells.map(startOf) };
    this.header = options.header === false ? undefined : first;
    this.width = widthOf(first, this.header && second);
    if (first.problem !== undefined) throw this.misfit(first);
    if (first.cells.some((cell) => cell.includes('\0'))) this.checkNul(first.line);
  }

  /** The file name and line of the header, for messages. */
  get location(): string {
    return `${this.source.name}, line ${this.first.line}`;
  }

  /** Starts a pass over the rows from the beginning of the file. */
  pass(): RowPass {
    return new RowPass(this);
  }

  /**
   * Rejects a NUL character, which usually indicates UTF-16 or a binary file. It is allowed with
   * --encoding or `--null ''`, which show that the user knows the file's format.
   */
  checkNul(line: number): void {
    if (this.options.encoding !== undefined || this.options.null === '') return;
    const cause =
      'a NUL character, which text files rarely have: name the encoding with --encoding';
    throw badLine(this.source.name, line, cause);
  }

  /** Returns the error for a record that doesn't fit the table. */
  misfit({ cells, line, problem }: CsvRecord, footerAdvice = ''): Error {
    const { delimiter, isQuoteAssumed } = this.layout;
    if (isQuoteAssumed) return new MisleadingSample();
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

/** Returns true if all cells are quoted, even those that need no quotes. */
async function quotesEveryCell(source: SourceText, layout: CsvLayout): Promise<boolean> {
  let hasPlainCell = false;
  for await (const records of csvRecords(source, layout, layout.lines)) {
    for (const { cells, quoted } of records) {
      if (quoted.length < cells.length) return false;
      hasPlainCell ||= cells.some((cell) => /^\w+$/.test(cell));
    }
  }
  return hasPlainCell;
}

/** One pass over the rows. It also records what became of every line of the file. */
class RowPass {
  readonly account = new LineAccount();
  /** The warnings about the file. The list is complete only after the last chunk. */
  readonly warnings: string[] = [];
  readonly #file: CsvRows;
  #rows: CsvRecord[] = [];
  /**
   * Records held back because they may be a footer. They are released as rows if an ordinary row
   * follows them.
   */
  #held: CsvRecord[] = [];
  #last: CsvRecord | undefined;
  #lastLine = 0;
  /**
   * The number of gaps between rows. If gaps are common, an empty line doesn't indicate a footer.
   */
  #gaps = 0;
  readonly #judge: FooterJudge;
  readonly #oddRows: OddRows | undefined;
  /**
   * The number of the first blank line that was skipped, but that `--null ''` would load as a row
   * of NULLs.
   */
  #firstNullLine: number | undefined;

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

  /** A blank line is a row only in an export, where it stands for NULLs or blank strings. */
  #takeBlank(record: CsvRecord): void {
    const { isExact, width } = this.#file;
    const fits = this.#fits(record);
    if (!fits || !isExact) {
      this.account.skip('empty', record.line, record.lastLine);
      if (fits && width > 1 && record.quoted.length === 0) this.#firstNullLine ??= record.line;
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

  /** Returns true if a record looks like a footer even though it has the width of a row. */
  #mayBeFooter(record: CsvRecord): boolean {
    if (this.#held.length === 0 && !this.#isSetApart(record)) return false;
    if (this.#last === undefined || this.#file.options.skipFooter !== undefined) return false;
    return this.#judge.mayBeFooter(record);
  }

  /** Emits the held records as rows, since they have turned out to be inside the table. */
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
    if (record.lastLine > record.line) this.#checkSwallowing(record);
    if (this.#last !== undefined && record.line > this.#last.lastLine + 1) this.#gaps++;
    this.#judge.learn(record);
    this.#oddRows?.learn(record);
    this.#last = record;
  }

  #checkSwallowing(record: CsvRecord): void {
    const { layout, options } = this.#file;
    if (options.quote !== undefined || this.warnings.length > 0) return;
    if (swallowedRows(record, layout) === undefined) return;
    if (layout.isQuoteAssumed) throw new MisleadingSample();
    this.warnings.push(
      `lines ${record.line}-${record.lastLine} are one row because of quotes, although each could be a row (see --quote none)`,
    );
  }

  #warnOfBlanks(): void {
    if (this.#firstNullLine !== undefined) {
      this.warnings.push(
        `lines with only delimiters were skipped, first line ${this.#firstNullLine} (--null '' loads them as rows of NULLs)`,
      );
    }
  }

  /** Returns the flag that would make the table end before `line`. */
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

  /**
   * Skips the records still held at the end of the file, or throws if they are not clearly a
   * footer.
   */
  #skipFooter(first: CsvRecord): void {
    const { options, source } = this.#file;
    const held = this.#held;
    const start = first.line;
    if (held.every((record) => this.#fits(record))) {
      throw new UsageError(
        `${source.name}, line ${first.line}: ${shown(labelOf(first))} may begin a footer or a row: say which with ${this.#flagFor(start)} or --skip-footer 0`,
      );
    }
    const isSetApart = this.#isSetApart(first);
    const isFooter = held.every(
      (record) => !this.#fits(record) && this.#judge.isRemark(record, isSetApart),
    );
    const tabular = held.filter(
      (record) => filledWidthOf(record) > 1 && !isLabelled(record),
    ).length;
    const mayBeTable = tabular > 2 && tabular > Math.min(this.account.rows, usualFooterRecords);
    if (!isFooter || mayBeTable || options.skipFooter !== undefined) {
      const misfit = held.find((record) => !this.#fits(record)) ?? first;
      // Suggest --skip-footer only if there is a row above, since otherwise nothing would be left
      // to load.
      const advice =
        this.#last && `if the table ends before line ${start}, add ${this.#flagFor(start)}; or `;
      throw this.#file.misfit(misfit, advice);
    }
    for (const { lastLine, line } of held) this.account.skip('footer', line, lastLine);
  }
}
