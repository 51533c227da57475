import { type CsvRecord, isFigure, isProse } from './csv-records.ts';

/** The first words of a row of sums or of a closing balance. */
const totalLabel =
  /^\s*((grand |sub)?totals?|sum|summe|gesamt(summe)?|(closing |ending |final )?balance|(end|schluss)?saldo|(neuer )?kontostand|solde)\s*(:|$|(as of|at|on|am|per|vom|au) )/i;
/** Below an empty line, it is enough that a label mentions a sum or a balance. */
const totalWord = /\b(totals?|balance|solde)\b|summe\b|saldo|kontostand/i;
/** How other remarks below a table begin. DOS programs end a file with Ctrl-Z. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: see above
const remarkLabel = /^\s*(#(?!\d)|\*|\(\d+ \p{L}+( affected)?\)|\p{L}[\p{L} ]*:(\s|$)|\x1a)/u;

/** This many rows show how the rows of a table begin. */
const comparedRows = 50;

/** The first cell that is not blank. */
export function labelOf({ cells }: CsvRecord): string {
  return cells.find((cell) => cell.trim() !== '') ?? '';
}

/** Whether a record begins with a word like "Total". */
export function isTotal(record: CsvRecord): boolean {
  return totalLabel.test(labelOf(record));
}

/** Tells the lines of a footer from rows by comparing them with the first rows of the table. */
export class FooterJudge {
  readonly #width: number;
  #rows = 0;
  #figures = 0;
  /** If rows begin like "#news" or "Re: lunch", such a beginning does not mark a footer. */
  #hasLabelledRows = false;

  constructor(width: number) {
    this.#width = width;
  }

  learn(row: CsvRecord): void {
    if (this.#rows === comparedRows) return;
    this.#rows++;
    if (isFigure(row.cells[0])) this.#figures++;
    this.#hasLabelledRows ||= remarkLabel.test(labelOf(row));
  }

  /** Whether a record that has the width of a row, and is set apart, looks like a footer. */
  mayBeFooter(record: CsvRecord): boolean {
    if (isTotal(record)) return true;
    const hasEmptyCell = record.cells.some((cell) => cell.trim() === '');
    const breaksColumn = this.#beginsWithFigures() && !isFigure(record.cells[0]);
    return hasEmptyCell && (breaksColumn || remarkLabel.test(labelOf(record)));
  }

  /** Whether a record with the wrong number of cells is a remark, and cannot be a damaged row. */
  isRemark(record: CsvRecord, isSetApart: boolean): boolean {
    if (record.problem !== undefined && !isSetApart) return false;
    const label = labelOf(record);
    const hasFigures = this.#beginsWithFigures();
    if (isTotal(record) || (remarkLabel.test(label) && !this.#hasLabelledRows)) {
      if (isSetApart || hasFigures || isProse(record)) return true;
      return record.cells.length < this.#width && (isTotal(record) || /:\s*$/.test(label));
    }
    if (this.#rows === 0 || isFigure(label) || !/\p{L}{2}/u.test(label)) return false;
    if (isSetApart) return isProse(record) || totalWord.test(label);
    // One or two words, such as "Pending", may stand in for a date that is not known yet.
    return hasFigures && isProse(record) && /^\s*\p{L}\S*(\s+\S+){2}/u.test(label);
  }

  #beginsWithFigures(): boolean {
    return this.#rows > 0 && this.#figures === this.#rows;
  }
}
