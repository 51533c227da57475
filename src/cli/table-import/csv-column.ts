import { UsageError } from '../../base/errors.ts';
import type { Value } from '../../protocol/values.ts';
import type { ExistingColumn } from './existing-table.ts';
import { type ColumnType, fits, numberIn, ValueKinds } from './numbers.ts';
import { type DecimalMark, SampleMisleads, sampleRows, shown } from './table.ts';

const marks = ['.', ','] as const;
const nullValue: Value = { type: 'null' };

/** How the numbers of a file are written. */
export interface NumberStyle {
  readonly mark: DecimalMark;
  /** No number of the sample had a decimal mark, and later ones may have another. */
  readonly isGuess: boolean;
}

/** Makes the value of a cell. Undefined: the column is declared for numbers, and the cell has none. @throws SampleMisleads */
export type CellReader = (cell: string) => Value | undefined;

/** A column of a CSV file: learns from its cells which type it has with either decimal mark. */
export class CsvColumn {
  /** The first cell that is another number with each mark. */
  ambiguous: string | undefined;
  /** The first cell that is neither a number nor a code like 007. */
  #firstText: string | undefined;
  /** Of the cells that are not empty. */
  readonly #counts = { all: 0, numbers: 0 };
  readonly #affinity: ExistingColumn['affinity'];
  readonly #isNumeric: boolean;
  readonly #nullText: string | undefined;
  readonly #kinds = { '.': new ValueKinds(), ',': new ValueKinds() };
  /** A cell with each mark as its decimal mark. */
  readonly #fractions: { [Mark in DecimalMark]?: string } = {};

  /** @param affinity `none` for a column of a new table */
  constructor(affinity: ExistingColumn['affinity'], nullText: string | undefined) {
    this.#affinity = affinity;
    this.#isNumeric = affinity === 'number' || affinity === 'numeric';
    this.#nullText = nullText;
  }

  learn(cell: string): void {
    const kinds = this.#kinds;
    const isText = kinds['.'].hasText && kinds[','].hasText;
    if (this.#affinity === 'text' || (isText && this.#counts.all >= sampleRows)) return;
    if (cell === this.#nullText || cell.trim() === '') return;
    const numbers = marks.map((mark) => numberIn(cell, mark, this.#isNumeric));
    const [withPoint, withComma] = numbers;
    this.#counts.all++;
    if (withPoint || withComma) this.#counts.numbers++;
    else if (!marks.some((mark) => numberIn(cell, mark, true))) this.#firstText ??= cell;
    // A wrong cell must not hide how the others are written.
    if (this.#isNumeric && withPoint === undefined && withComma === undefined) return;
    for (const [i, mark] of marks.entries()) {
      kinds[mark].add(numbers[i] ?? { type: 'text', value: cell });
      if (numbers[i] !== undefined && cell.includes(mark)) this.#fractions[mark] ??= cell;
    }
    if (withPoint && withComma && withPoint.value !== withComma.value) this.ambiguous ??= cell;
  }

  /** The first text in a column that has numbers for the most part. */
  get stray(): string | undefined {
    return 2 * this.#counts.numbers > this.#counts.all ? this.#firstText : undefined;
  }

  typeWith(mark: DecimalMark): Exclude<ColumnType, 'mixed'> {
    const { type } = this.#kinds[mark];
    return type === 'mixed' || this.#affinity === 'text' ? 'TEXT' : type;
  }

  hasNumbersWith(mark: DecimalMark): boolean {
    return this.typeWith(mark) === 'INTEGER' || this.typeWith(mark) === 'REAL';
  }

  /** A cell with this decimal mark, if the column has numbers only with this mark. */
  proofOf(mark: DecimalMark): string | undefined {
    const isProven = this.hasNumbersWith(mark) && !this.hasNumbersWith(mark === '.' ? ',' : '.');
    return isProven ? this.#fractions[mark] : undefined;
  }

  /** An empty cell is an empty text in a column of texts, and NULL in others. */
  reader({ isGuess, mark }: NumberStyle): CellReader {
    const [type, nullText, isNumeric] = [this.typeWith(mark), this.#nullText, this.#isNumeric];
    if (type === 'TEXT' && !isNumeric) {
      return (cell) => (cell === nullText ? nullValue : { type: 'text', value: cell });
    }
    return (cell) => {
      if (cell === nullText) return nullValue;
      if (isGuess && /[.,]/.test(cell) && marks.some((one) => numberIn(cell, one, isNumeric))) {
        throw new SampleMisleads();
      }
      const number = numberIn(cell, mark, isNumeric);
      if (number !== undefined && (isNumeric || fits(type, number))) return number;
      if (cell.trim() === '') return nullValue;
      if (!isNumeric) throw new SampleMisleads();
      // Columns for dates and booleans have this affinity.
      return this.#affinity === 'numeric' ? { type: 'text', value: cell } : undefined;
    };
  }
}

/**
 * The decimal mark that the columns of a file show. Undefined: no number has one.
 * @throws UsageError when the numbers can be read in two ways
 */
export function decimalMarkOf(
  file: string,
  columns: readonly CsvColumn[],
  delimiter: string,
): DecimalMark | undefined {
  const [point, comma] = marks.map((mark) =>
    columns.map((column) => column.proofOf(mark)).find(Boolean),
  );
  const ask = (problem: string): UsageError =>
    new UsageError(`${file} ${problem}: name the decimal mark with --decimal . or --decimal ,`);
  if (point !== undefined && comma !== undefined && delimiter !== ',') {
    throw ask(`has numbers like ${shown(point)} and like ${shown(comma)}`);
  }
  if (point !== undefined) return '.';
  if (comma !== undefined) return ',';
  const cells = columns
    .filter((column) => marks.every((mark) => column.hasNumbersWith(mark)))
    .flatMap(({ ambiguous }) => ambiguous ?? []);
  // Where a point sets thousands apart, spreadsheets separate cells by semicolons.
  const doubtful = cells.find((cell) => delimiter === ';' || cell.includes(','));
  if (doubtful === undefined) return cells.length > 0 ? '.' : undefined;
  throw ask(`has ${shown(doubtful)}, which may be a fraction or have a mark for thousands`);
}
