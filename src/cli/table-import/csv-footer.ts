import { type CsvRecord, isFigure, isProse } from './csv-records.ts';

/**
 * Matches the label of a totals row or a closing balance. A row can begin with such a word too, so
 * it is a reason to warn or to ask, but never to skip a line.
 */
const totalLabel =
  /^\s*((grand |sub)?totals?|sum|summe|gesamt(summe)?|(closing |ending |final )?balance|(end|schluss)?saldo|(neuer )?kontostand|solde)\s*(:|$|(as of|at|on|am|per|vom|au) )/i;
/**
 * Matches the start of a remark below a table, other than a total. It also matches Ctrl-Z, with
 * which DOS programs end a file.
 */
// biome-ignore lint/suspicious/noControlCharactersInRegex: see above
const remarkLabel = /^\s*(#(?!\d)|\*|\(\d+ \p{L}+( affected)?\)|\p{L}[\p{L} ]*:(\s|$)|\x1a)/u;

/** The number of rows sampled to learn how the table's rows typically begin. */
const comparedRows = 50;

/** Returns the start of the first non-blank cell. A pattern can overflow the stack on all of it. */
export function labelOf({ cells }: CsvRecord): string {
  return cells.find((cell) => cell.trim() !== '')?.slice(0, 1000) ?? '';
}

/** Returns true if a record starts with a word such as "Total". */
export function isTotal(record: CsvRecord): boolean {
  return totalLabel.test(labelOf(record));
}

/** Distinguishes footer lines from rows by comparing them with the first rows of the table. */
export class FooterJudge {
  readonly #width: number;
  #rows = 0;
  #figures = 0;
  /**
   * Whether ordinary rows start with something like "#news" or "Re: lunch", in which case such a
   * prefix does not indicate a footer.
   */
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

  /**
   * Returns true if a record looks like a footer line, even though it has as many cells as a row.
   * It is meant for records that follow a blank line.
   */
  mayBeFooter(record: CsvRecord): boolean {
    if (isTotal(record)) return true;
    const hasEmptyCell = record.cells.some((cell) => cell.trim() === '');
    const breaksColumn = this.#beginsWithFigures() && !isFigure(record.cells[0]);
    return hasEmptyCell && (breaksColumn || remarkLabel.test(labelOf(record)));
  }

  /**
   * Returns true if a record with the wrong number of cells is a remark, and cannot be a malformed
   * row.
   */
  isRemark(record: CsvRecord, isSetApart: boolean): boolean {
    if (record.problem !== undefined && !isSetApart) return false;
    const label = labelOf(record);
    const hasFigures = this.#beginsWithFigures();
    if (remarkLabel.test(label) && !this.#hasLabelledRows) {
      if (isSetApart || hasFigures || isProse(record)) return true;
      return record.cells.length < this.#width && /:\s*$/.test(label);
    }
    if (this.#rows === 0 || isFigure(label) || !/\p{L}{2}/u.test(label)) return false;
    if (isSetApart) return isProse(record);
    // Treat the line as a remark only if it has at least three words. A shorter label such as
    // "Pending" may be a placeholder for the date in a real row.
    return hasFigures && isProse(record) && /^\s*\p{L}\S*(\s+\S+){2}/u.test(label);
  }

  #beginsWithFigures(): boolean {
    return this.#rows > 0 && this.#figures === this.#rows;
  }
}
