import type { Value } from '../../protocol/values.ts';
import { blobLiteralIn, type DeclaredColumn } from './declared-column.ts';
import {
  type ColumnType,
  type Expectation,
  fits,
  isAccountingNegative,
  isBareNegative,
  type Notation,
  type NumberValue,
  notationOf,
  numberIn,
  plainFractionIn,
  plainIntegerIn,
  ValueKinds,
} from './numbers.ts';
import {
  type DecimalMark,
  SampleMisleads,
  sampleRows,
  shown,
  type TableOptions,
  textValue,
} from './table.ts';
import { roundingWarnings, Tally } from './tally.ts';
import { TrailingZeros } from './trailing-zeros.ts';

const marks = ['.', ','] as const;
const nullValue: Value = { type: 'null' };
/** The CSV output writes infinity as SQLite does. */
const infinities: ReadonlyMap<string, NumberValue> = new Map([
  ['Inf', { type: 'float', value: Number.POSITIVE_INFINITY }],
  ['-Inf', { type: 'float', value: Number.NEGATIVE_INFINITY }],
]);
const ipAddress = /^(?:(?:25[0-5]|2[0-4]\d|1?\d?\d)(?:\.|$)){4}$/;
const currency = /^\s*(?:\p{Sc}|[A-Z]{3})|(?:\p{Sc}|%|[A-Z]{3})\s*$/gu;

/** How the numbers of a file are written. */
export interface NumberStyle {
  readonly mark: DecimalMark;
  /** No number of the sample had a decimal mark, and later ones may have another. */
  readonly isGuess: boolean;
  /** Only the beginning of the file was examined. */
  readonly isSample: boolean;
}

/**
 * Makes the value of a cell. Returns undefined if the column is declared for numbers and the cell
 * has none.
 * @throws SampleMisleads
 */
export type CellReader = (cell: string, isQuoted: boolean, line: number) => Value | undefined;

/** What the cells of a column are when they are read with one decimal mark. */
class Reading {
  readonly notation: Notation;
  readonly kinds = new ValueKinds();
  /** A number that contains the decimal mark. */
  fraction: string | undefined;
  /** A number with thousands that is no number with the other mark, like 1.250.000. */
  grouped: string | undefined;
  /** A number or an amount of money that makes sense only with this mark. */
  hint: string | undefined;
  /** The count of numbers and amounts. */
  amounts = 0;

  constructor(notation: Notation) {
    this.notation = notation;
  }
}

/** A column of a CSV file: learns from its cells which type it has with either decimal mark. */
export class CsvColumn {
  /** Undefined for a column of a new table. */
  readonly declared: DeclaredColumn | undefined;
  /** The first cell that is another number with each mark. */
  ambiguous: string | undefined;
  #paddedAmbiguous: string | undefined;
  /** The first cell that is neither a number nor a code like 007. */
  #firstText: string | undefined;
  /** Of the cells that are not empty. */
  readonly #counts = { all: 0, numbers: 0, blobs: 0, bareNegatives: 0 };
  readonly #rounded = new Tally();
  /** Whole numbers like (125), which were read as negative in a column that has no declared type. */
  readonly #negated = new Tally();
  readonly #addresses = new Tally();
  #zeros = new TrailingZeros();
  readonly #expectation: Expectation;
  /** How many groups of digits the numbers have. Codes like 123.456.789 all have the same count. */
  readonly #groupCounts = new Set<number>();
  readonly #isNumeric: boolean;
  readonly #isTextual: boolean;
  readonly #nullText: string | undefined;
  /** With `--null ''`, cells are read as the CSV output writes them. */
  readonly #isExact: boolean;
  readonly #readings: Readonly<Record<DecimalMark, Reading>>;

  constructor(declared: DeclaredColumn | undefined, options: TableOptions) {
    const kind = declared?.kind ?? 'any';
    this.declared = declared;
    // In a column like DATE or JSON, only SQLite's affinity decides what is a number.
    this.#isTextual = kind === 'text' || kind === 'other';
    this.#isNumeric = !this.#isTextual && kind !== 'blob' && kind !== 'any';
    this.#expectation = declared?.expectation ?? 'nothing';
    this.#nullText = options.null;
    this.#isExact = options.null === '';
    this.#readings = {
      '.': new Reading(notationOf('.', options.thousands)),
      ',': new Reading(notationOf(',', options.thousands)),
    };
  }

  learn(cell: string): void {
    if (cell === this.#nullText || cell.trim() === '') return;
    const counts = this.#counts;
    this.declared?.learn(cell);
    const { '.': point, ',': comma } = this.#readings;
    const isText = this.#isTextual || (point.kinds.hasText && comma.kinds.hasText);
    if (isText && counts.all >= sampleRows && counts.blobs < counts.all) return;
    const withPoint = this.#numberIn(cell, point);
    const withComma = this.#numberIn(cell, comma);
    counts.all++;
    if (withPoint || withComma) {
      counts.numbers++;
      if (counts.bareNegatives === counts.all - 1 && isBareNegative(cell)) counts.bareNegatives++;
      if (this.#groupCounts.size < 2) this.#groupCounts.add(cell.split(/[.,]/).length);
    } else if (this.#isExact && blobLiteralIn(cell)) counts.blobs++;
    else if (!marks.some((mark) => this.isNumber(cell, mark))) this.#firstText ??= cell;
    this.#learnAmount(cell, withPoint, withComma);
    // A wrong cell must not hide how the others are written.
    if (this.#isNumeric && withPoint === undefined && withComma === undefined) return;
    for (const [reading, number, other] of [
      [point, withPoint, withComma],
      [comma, withComma, withPoint],
    ] as const) {
      reading.kinds.add(number ?? { type: 'text', value: cell });
      if (number === undefined) continue;
      if (cell.includes(reading.notation.mark)) reading.fraction ??= cell;
      else if (other === undefined && !ipAddress.test(cell)) reading.grouped ??= cell;
    }
    if (withPoint && withComma && withPoint.value !== withComma.value) {
      this.ambiguous ??= cell;
      if (cell.endsWith('0')) this.#paddedAmbiguous ??= cell;
    }
  }

  /**
   * A cell like 2.500 beside one like 10. A program that pads decimals with zeros would have written
   * 10.000, so the point may separate thousands.
   */
  get likelyThousands(): string | undefined {
    const isOpen = this.hasNumbersWith('.') && this.hasNumbersWith(',');
    return isOpen && this.#groupCounts.has(1) ? this.#paddedAmbiguous : undefined;
  }

  /** Whether a cell is a number if one is expected, even if it looks like a code. */
  isNumber(cell: string, mark: DecimalMark): boolean {
    return numberIn(cell, this.#readings[mark].notation, 'float') !== undefined;
  }

  /** The first text in a column that has numbers for the most part. */
  get stray(): string | undefined {
    return 2 * this.#counts.numbers > this.#counts.all ? this.#firstText : undefined;
  }

  /** Without any other number beside them, cells like (1) and (2) are more likely text. */
  get hasOnlyBareNegatives(): boolean {
    const { all, bareNegatives } = this.#counts;
    return !(this.#isNumeric || this.#isTextual) && all > 0 && bareNegatives === all;
  }

  /** What the user should know about the cells that were read since `reset`. */
  warnings(name: string): string[] {
    const { declared, stray } = this;
    const warnings = [
      ...(declared?.warnings ?? []),
      ...roundingWarnings(name, this.#rounded),
      ...this.#zeros.warnings(name),
      ...this.#addresses.warnings(
        (values) =>
          `${name} may hold IP addresses: the points were read as thousands marks in ${values} (a TEXT column keeps them)`,
      ),
      ...this.#negated.warnings(
        (values) =>
          `${name} has whole numbers that were read as negative: ${values} (a TEXT column keeps them as they are)`,
      ),
    ];
    if (declared !== undefined && declared.kind !== 'any') return warnings;
    if (stray !== undefined) {
      warnings.push(
        `${name} has mostly numbers, and is TEXT because of ${shown(stray)} (see --null)`,
      );
    }
    if (this.hasOnlyBareNegatives) {
      warnings.push(
        `${name} has only cells like (1) or 1-, and is TEXT (an INTEGER column reads them as negative numbers)`,
      );
    }
    return warnings;
  }

  /** Forgets the warnings, before the file is read again. */
  reset(): void {
    this.declared?.reset();
    this.#rounded.reset();
    this.#negated.reset();
    this.#addresses.reset();
    this.#zeros = new TrailingZeros();
  }

  typeWith(mark: DecimalMark): 'INTEGER' | 'REAL' | 'TEXT' | 'BLOB' | 'empty' {
    const { all, blobs } = this.#counts;
    const { type } = this.#readings[mark].kinds;
    if (this.#isTextual || this.hasOnlyBareNegatives) return 'TEXT';
    if (blobs > 0 && blobs === all) return 'BLOB';
    return type === 'mixed' ? 'TEXT' : type;
  }

  hasNumbersWith(mark: DecimalMark): boolean {
    if (this.#isTextual || this.declared?.kind === 'blob') return false;
    if (this.hasOnlyBareNegatives) return false;
    const { hasText, type } = this.#readings[mark].kinds;
    return this.#isNumeric ? !hasText && type !== 'empty' : type === 'INTEGER' || type === 'REAL';
  }

  /** A cell that shows this decimal mark, if the column has numbers only with this mark. */
  proofOf(mark: DecimalMark): string | undefined {
    if (!this.hasNumbersWith(mark) || this.hasNumbersWith(mark === '.' ? ',' : '.'))
      return undefined;
    const { fraction, grouped } = this.#readings[mark];
    return fraction ?? (this.#isNumeric || this.#groupCounts.size > 1 ? grouped : undefined);
  }

  /** A cell that suggests this decimal mark, if the column has mostly numbers or amounts with it. */
  hintOf(mark: DecimalMark): string | undefined {
    const { amounts, hint } = this.#readings[mark];
    return 2 * amounts >= this.#counts.all ? hint : undefined;
  }

  /** An empty cell is an empty text in a column of texts, and NULL in others. */
  reader(style: NumberStyle): CellReader {
    const [nullText, isExact] = [this.#nullText, this.#isExact];
    const kind = this.declared?.kind;
    const type = this.typeWith(style.mark);
    const isNull = (cell: string, isQuoted: boolean): boolean =>
      cell === nullText && !(isExact && isQuoted);
    if (kind === 'blob' || kind === 'other') {
      const isBlank = (cell: string): boolean => (kind === 'blob' ? cell : cell.trim()) === '';
      return (cell, isQuoted) =>
        isNull(cell, isQuoted) || (!isExact && isBlank(cell)) ? nullValue : textValue(cell);
    }
    if (type === 'BLOB' || (type === 'TEXT' && !this.#isNumeric)) {
      const takesBlobs = isExact && (type === 'BLOB' || kind === 'any');
      return (cell, isQuoted) => {
        if (isNull(cell, isQuoted)) return nullValue;
        const blob = takesBlobs ? blobLiteralIn(cell) : undefined;
        if (blob === undefined && type === 'BLOB' && style.isSample && cell.trim() !== '') {
          throw new SampleMisleads();
        }
        return blob ?? textValue(cell);
      };
    }
    const readNumber = this.#numberReader(style, type);
    // A new column without any other value is created as TEXT.
    const keepsBlanks = kind === undefined ? type === 'empty' : isExact && kind === 'any';
    return (cell, isQuoted, line) => {
      if (keepsBlanks && cell.trim() === '')
        return isNull(cell, isQuoted) ? nullValue : textValue(cell);
      return cell === nullText ? nullValue : readNumber(cell, line);
    };
  }

  #numberReader(
    { isGuess, isSample, mark }: NumberStyle,
    type: ColumnType,
  ): (cell: string, line: number) => Value | undefined {
    const isNumeric = this.#isNumeric;
    const reading = this.#readings[mark];
    const takesOnlyNumbers = this.declared?.kind === 'integer' || this.declared?.kind === 'real';
    const takesIntegers = isNumeric || type !== 'empty';
    const takesFractions = !isGuess && type === 'REAL';
    const isNumberAtAll = (cell: string): boolean =>
      marks.some((one) => this.#numberIn(cell, this.#readings[one]));
    return (cell, line) => {
      const plain =
        (takesFractions && plainFractionIn(cell, mark)) || (takesIntegers && plainIntegerIn(cell));
      if (plain && !isNumeric && plain.type === 'float') this.#zeros.add(cell, line);
      if (plain) return plain;
      if (cell.trim() === '') return nullValue;
      if (isGuess && /[.,]/.test(cell) && isNumberAtAll(cell)) throw new SampleMisleads();
      const number = this.#numberIn(cell, reading);
      if (number !== undefined && (isNumeric || fits(type, number))) {
        if (number.isRounded) this.#rounded.add(shown(cell), line);
        if (!isNumeric && ipAddress.test(cell)) this.#addresses.add(shown(cell), line);
        if (!isNumeric && number.type === 'integer' && isAccountingNegative(cell)) {
          this.#negated.add(shown(cell), line);
        }
        return number;
      }
      if (!isNumeric || (isSample && isNumberAtAll(cell))) throw new SampleMisleads();
      return takesOnlyNumbers ? undefined : textValue(cell);
    };
  }

  #numberIn(cell: string, { notation }: Reading): NumberValue | undefined {
    const number = numberIn(cell, notation, this.#expectation);
    if (number !== undefined) return number;
    return this.#expectation !== 'nothing' || this.#isExact ? infinities.get(cell) : undefined;
  }

  /** A column that stays TEXT because of a currency or a stray word still shows the notation. */
  #learnAmount(cell: string, withPoint: unknown, withComma: unknown): void {
    const { '.': point, ',': comma } = this.#readings;
    let [hasPoint, hasComma] = [withPoint !== undefined, withComma !== undefined];
    if (!(hasPoint || hasComma) && cell.length < 40) {
      const amount = cell.replace(currency, '');
      [hasPoint, hasComma] = [this.isNumber(amount, '.'), this.isNumber(amount, ',')];
    }
    point.amounts += Number(hasPoint);
    comma.amounts += Number(hasComma);
    if (hasPoint !== hasComma && !ipAddress.test(cell)) (hasPoint ? point : comma).hint ??= cell;
  }
}
