import type { Value } from '../../protocol/values.ts';
import { blobLiteralIn, type DeclaredColumn } from './declared-column.ts';
import { startOf } from './long-rows.ts';
import {
  type ColumnType,
  type Expectation,
  fits,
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
  MisleadingSample,
  namedMarkOf,
  sampleRows,
  shown,
  type TableOptions,
  textValue,
} from './table.ts';
import { roundingWarnings, Tally } from './tally.ts';
import { TrailingZeros } from './trailing-zeros.ts';

const marks = ['.', ','] as const;
const nullValue: Value = { type: 'null' };
/** The spellings of infinity in our CSV output, which match SQLite's. */
const infinities: ReadonlyMap<string, NumberValue> = new Map([
  ['Inf', { type: 'float', value: Number.POSITIVE_INFINITY }],
  ['-Inf', { type: 'float', value: Number.NEGATIVE_INFINITY }],
]);
/** Matches an IP address, or a list such as 101,102,103. Both look like large numbers. */
const lookalike = /^(?:(?:25[0-5]|2[0-4]\d|1?\d?\d)(?:\.|$)){4}$|^\d{3}(?:,\d{3}){2,}$/;
const currency = /^\s*(?:\p{Sc}|[A-Z]{3})|(?:\p{Sc}|%|[A-Z]{3})\s*$/gu;

/**
 * Converts a cell to a value. Returns undefined if the column is declared numeric and the cell is
 * not a number.
 * @throws MisleadingSample
 */
export type CellReader = (cell: string, isQuoted: boolean, line: number) => Value | undefined;

/** The result of parsing a column's cells with one particular decimal mark (point or comma). */
class Reading {
  readonly notation: Notation;
  readonly kinds = new ValueKinds();
  /** The mark that can only separate thousands in this reading. */
  readonly separator: DecimalMark;
  /** An example of a fraction that is valid only with this decimal mark. */
  fraction: string | undefined;
  /**
   * An example of a number with thousands separators that is valid only with this decimal mark. For
   * the decimal comma, 1.250.000 is such a number.
   */
  grouped: string | undefined;
  /** An example of a number that may be an IP address or a list. */
  lookalike: string | undefined;
  /** An example of any number that contains `separator`. */
  separated: string | undefined;
  /** An example of a number that a double would round. */
  rounded: string | undefined;
  readonly zeros: TrailingZeros;
  /** An example of a number or currency amount that parses only with this mark. */
  hint: string | undefined;
  /** The number of cells that parse as numbers or currency amounts. */
  amounts = 0;

  constructor(notation: Notation) {
    this.notation = notation;
    this.zeros = new TrailingZeros(notation.mark);
    this.separator = notation.mark === '.' ? ',' : '.';
  }
}

/**
 * A column of a CSV file. Its type is inferred from its cells, once assuming a decimal point and
 * once assuming a decimal comma.
 */
export class CsvColumn {
  /** Undefined for a column of a new table. */
  readonly declared: DeclaredColumn | undefined;
  /** Whether the column's declared type calls for numbers. */
  readonly isNumeric: boolean;
  /** The first cell like 1.250 and the first like 1,250, whose values depend on the decimal mark. */
  readonly ambiguous: Partial<Record<DecimalMark, string>> = {};
  /** Whether a cell has a nonzero fraction if its point is a decimal point. */
  hasFractions = false;
  #paddedAmbiguous: string | undefined;
  /** The first cell that is neither a number nor an identifier made of digits, such as 007. */
  #firstText: string | undefined;
  /** Counts of the non-empty cells, in total and by kind. */
  readonly #counts = { all: 0, numbers: 0, blobs: 0 };
  readonly #rounded = new Tally();
  readonly #expectation: Expectation;
  /**
   * How many groups of digits the cells have had so far (1.250.000 has three). Identifiers such as
   * 123.456.789 all have the same number of groups, whereas amounts vary, so several distinct
   * counts indicate real numbers.
   */
  readonly #groupCounts = new Set<number>();
  readonly #isMarkNamed: boolean;
  /** Set by --decimal, which says that cells such as 3.10 are numbers. */
  readonly #hasDecimals: boolean;
  #isTextual: boolean;
  readonly #nullText: string | undefined;
  readonly #converts: boolean;
  readonly #hasQuotedText: boolean;
  /** See `CsvRows.isExact`. */
  readonly #isExact: boolean;
  readonly #readings: Readonly<Record<DecimalMark, Reading>>;

  constructor(declared: DeclaredColumn | undefined, options: TableOptions, isExact: boolean) {
    const kind = declared?.kind ?? 'any';
    this.declared = declared;
    // For declared types such as DATE or JSON, pass the cells as text and let SQLite's affinity
    // decide what is a number.
    this.#isTextual = kind === 'text' || kind === 'other';
    this.isNumeric = !this.#isTextual && kind !== 'blob' && kind !== 'any';
    this.#expectation = declared?.expectation ?? 'nothing';
    this.#isMarkNamed = namedMarkOf(options) !== undefined;
    this.#hasDecimals = options.decimal !== undefined;
    this.#nullText = options.null;
    this.#isExact = isExact;
    this.#hasQuotedText = options.quotedText === true;
    this.#converts = options.convert !== false;
    this.#readings = {
      '.': new Reading(notationOf('.', options.thousands)),
      ',': new Reading(notationOf(',', options.thousands)),
    };
  }

  /** Records a cell that --quoted-text marks as text. A declared type takes precedence. */
  learnQuoted(): void {
    this.#isTextual ||= this.declared === undefined;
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
      this.hasFractions ||= withPoint?.type === 'float' && !Number.isInteger(withPoint.value);
      if (!this.#groupCounts.has(1) || this.#groupCounts.size < 2) {
        this.#groupCounts.add(cell.split(/[.,]/).length);
      }
    } else if (this.#isExact && this.#converts && blobLiteralIn(cell)) counts.blobs++;
    else if (!marks.some((mark) => this.isNumber(cell, mark))) this.#firstText ??= startOf(cell);
    this.#learnAmount(cell, withPoint, withComma);
    // Ignore a non-numeric cell in a numeric column, so that it doesn't rule out the notation that
    // the other cells use.
    if (this.isNumeric && withPoint === undefined && withComma === undefined) return;
    for (const [reading, number, other] of [
      [point, withPoint, withComma],
      [comma, withComma, withPoint],
    ] as const) {
      reading.kinds.add(number ?? { type: 'text', value: cell });
      if (number === undefined) continue;
      const { notation, separator } = reading;
      if (number.isRounded) reading.rounded ??= cell;
      if (cell.includes(separator)) reading.separated ??= cell;
      reading.zeros.add(cell);
      if (other !== undefined) continue;
      if (cell.includes(notation.mark)) reading.fraction ??= cell;
      else if (lookalike.test(cell)) reading.lookalike ??= cell;
      else reading.grouped ??= cell;
    }
    if (withPoint && withComma && withPoint.value !== withComma.value) {
      this.ambiguous[cell.includes('.') ? '.' : ','] ??= cell;
      if (cell.endsWith('0')) this.#paddedAmbiguous ??= cell;
    }
  }

  /**
   * A cell such as 2.500 whose point is probably a thousands separator, because the column also has
   * a cell such as 10. If the zeros were decimal padding, that cell would have been written as
   * 10.000.
   */
  get likelyThousands(): string | undefined {
    const isOpen = this.hasNumbersWith('.') && this.hasNumbersWith(',');
    return isOpen && !this.#isMarkNamed && this.#groupCounts.has(1)
      ? this.#paddedAmbiguous
      : undefined;
  }

  /**
   * Returns true if the cell can be parsed as a number, even if it looks like an identifier such as
   * 007.
   */
  isNumber(cell: string, mark: DecimalMark): boolean {
    return numberIn(cell, this.#readings[mark].notation, 'float') !== undefined;
  }

  /** The first non-numeric cell in a mostly numeric column. */
  get stray(): string | undefined {
    return 2 * this.#counts.numbers > this.#counts.all ? this.#firstText : undefined;
  }

  /** Whether a later cell could change how the cells seen so far are read. */
  get needsFullScan(): boolean {
    const isProven = this.#isMarkNamed || marks.some((mark) => this.proofOf(mark));
    const isAmbiguous = (this.ambiguous['.'] ?? this.ambiguous[',']) !== undefined;
    return marks.some(
      (mark) =>
        this.hasNumbersWith(mark) && ((isAmbiguous && !isProven) || this.#reasonForText(mark)),
    );
  }

  /**
   * If the cells could be stored as numbers, but only on a guess or with a loss, returns the reason.
   * An existing column's numeric type settles the question.
   */
  #reasonForText(mark: DecimalMark): string | undefined {
    const reading = this.#readings[mark];
    const { kinds, notation, rounded, zeros } = reading;
    if (this.isNumeric || this.#isTextual || kinds.hasText) return undefined;
    if (rounded) return `${shown(rounded)} has more digits than SQLite stores in a number`;
    const unproven = this.#isMarkNamed
      ? !(reading.fraction ?? reading.grouped) && reading.lookalike
      : !this.proofOf(mark) && reading.separated;
    if (unproven && notation.thousands === undefined) {
      return `${shown(unproven)} may be a list, an address or an identifier (see --thousands)`;
    }
    if (mark === '.' && this.likelyThousands) {
      return `${shown(this.likelyThousands)} may be a fraction or have a thousands separator (see --decimal)`;
    }
    const version = this.#hasDecimals ? undefined : zeros.significant;
    return version && `${shown(version)} may be a version or a code (see --decimal)`;
  }

  /** Returns the warnings about the cells that have been read since the last call to `reset`. */
  warnings(name: string, mark: DecimalMark): string[] {
    const { declared, stray } = this;
    const warnings = [...(declared?.warnings ?? []), ...roundingWarnings(name, this.#rounded)];
    if (declared !== undefined && declared.kind !== 'any') return warnings;
    if (stray !== undefined) {
      warnings.push(
        `${name} has mostly numbers, and is TEXT because of ${shown(stray)} (see --null)`,
      );
    }
    const reason = this.#reasonForText(this.#readings[mark].kinds.hasText ? ',' : mark);
    if (reason !== undefined) warnings.push(`${name} is TEXT, because ${reason}`);
    return warnings;
  }

  /** Clears the warnings before the file is read again. */
  reset(): void {
    this.declared?.reset();
    this.#rounded.reset();
  }

  typeWith(mark: DecimalMark): 'INTEGER' | 'REAL' | 'TEXT' | 'BLOB' | 'empty' {
    const { all, blobs } = this.#counts;
    const { type } = this.#readings[mark].kinds;
    if (this.#isTextual || this.#reasonForText(mark)) return 'TEXT';
    if (blobs > 0 && blobs === all) return 'BLOB';
    return type === 'mixed' ? 'TEXT' : type;
  }

  hasNumbersWith(mark: DecimalMark): boolean {
    if (this.#isTextual || this.declared?.kind === 'blob') return false;
    const { hasText, type } = this.#readings[mark].kinds;
    return !hasText && type !== 'empty' && (this.isNumeric || type !== 'mixed');
  }

  /**
   * Returns a cell that proves that the file uses this decimal mark. There is such a cell only if
   * the column parses as numbers with this mark but not with the other (point or comma).
   */
  proofOf(mark: DecimalMark): string | undefined {
    if (!this.hasNumbersWith(mark) || this.hasNumbersWith(mark === '.' ? ',' : '.'))
      return undefined;
    const { fraction, grouped } = this.#readings[mark];
    const mayBeIdentifier = mark === ',' && !this.isNumeric && this.#groupCounts.size === 1;
    return fraction ?? (mayBeIdentifier ? undefined : grouped);
  }

  /**
   * Returns a cell that suggests this decimal mark, if most of the column parses as numbers or
   * amounts with it.
   */
  hintOf(mark: DecimalMark): string | undefined {
    const { amounts, hint } = this.#readings[mark];
    return 2 * amounts >= this.#counts.all ? hint : undefined;
  }

  /**
   * Returns the converter for this column's cells. An empty cell becomes an empty string in a text
   * column, and NULL elsewhere.
   * @param isSample whether only the start of the file was examined
   */
  reader(mark: DecimalMark, isSample: boolean): CellReader {
    const [nullText, isExact] = [this.#nullText, this.#isExact];
    const kind = this.declared?.isUnencoded ? 'any' : this.declared?.kind;
    const type = this.typeWith(mark);
    const mayBecomeText = isSample && this.#hasQuotedText && kind === undefined && !this.#isTextual;
    const isNull = (cell: string, isQuoted: boolean): boolean =>
      cell === nullText && !(isExact && isQuoted);
    if (kind === 'blob' || kind === 'other') {
      const isBlank = (cell: string): boolean => (kind === 'blob' ? cell : cell.trim()) === '';
      return (cell, isQuoted) =>
        isNull(cell, isQuoted) || (!isExact && isBlank(cell)) ? nullValue : textValue(cell);
    }
    if (type === 'BLOB' || (type === 'TEXT' && !this.isNumeric)) {
      const takesBlobs = isExact && this.#converts && (type === 'BLOB' || kind === 'any');
      return (cell, isQuoted) => {
        if (isQuoted && mayBecomeText && type === 'BLOB') throw new MisleadingSample();
        if (isNull(cell, isQuoted)) return nullValue;
        const blob = takesBlobs ? blobLiteralIn(cell) : undefined;
        if (blob === undefined && type === 'BLOB' && isSample && cell.trim() !== '') {
          throw new MisleadingSample();
        }
        return blob ?? textValue(cell);
      };
    }
    const readNumber = this.#numberReader(mark, isSample, type);
    // In an export, a blank cell that is not NULL is a string, if the column can hold one.
    const keepsBlanks = isExact && (kind === undefined ? type === 'empty' : kind === 'any');
    return (cell, isQuoted, line) => {
      if (isQuoted && mayBecomeText) throw new MisleadingSample();
      if (keepsBlanks && cell.trim() === '')
        return isNull(cell, isQuoted) ? nullValue : textValue(cell);
      return cell === nullText ? nullValue : readNumber(cell, line);
    };
  }

  #numberReader(
    mark: DecimalMark,
    isSample: boolean,
    type: ColumnType,
  ): (cell: string, line: number) => Value | undefined {
    const isNumeric = this.isNumeric;
    const reading = this.#readings[mark];
    const takesOnlyNumbers = this.declared?.kind === 'integer' || this.declared?.kind === 'real';
    const takesIntegers = isNumeric || type !== 'empty';
    const isProven = this.#isMarkNamed || this.proofOf(mark) !== undefined;
    const takesFractions = isProven && type === 'REAL';
    const watchesZeros = isSample && !isNumeric && !this.#hasDecimals;
    // Beyond the sample, these marks are new evidence, which the whole file must be checked for.
    const unseen = marks.filter((one) => (one === mark ? !isProven : !reading.separated));
    const isNumberAtAll = (cell: string): boolean =>
      marks.some((one) => this.#numberIn(cell, this.#readings[one]));
    return (cell, line) => {
      const plain =
        (takesFractions && plainFractionIn(cell, mark)) || (takesIntegers && plainIntegerIn(cell));
      if (plain && watchesZeros && plain.type === 'float') {
        reading.zeros.add(cell);
        if (reading.zeros.significant) throw new MisleadingSample();
      }
      if (plain) return plain;
      if (cell.trim() === '') return nullValue;
      const isNews = isSample && unseen.some((one) => cell.includes(one));
      if (isNews && isNumberAtAll(cell)) throw new MisleadingSample();
      const number = this.#numberIn(cell, reading);
      if (number !== undefined && (isNumeric || (fits(type, number) && !number.isRounded))) {
        if (number.isRounded) this.#rounded.add(shown(cell), line);
        return number;
      }
      if (!isNumeric || (isSample && isNumberAtAll(cell))) throw new MisleadingSample();
      return takesOnlyNumbers ? undefined : textValue(cell);
    };
  }

  #numberIn(cell: string, { notation }: Reading): NumberValue | undefined {
    const number = numberIn(cell, notation, this.#expectation);
    if (number !== undefined) return number;
    return this.#expectation !== 'nothing' || this.#isExact ? infinities.get(cell) : undefined;
  }

  /**
   * Records which decimal mark the cell suggests, ignoring any currency symbol. Even a column that
   * will be stored as TEXT, because of a currency symbol or a stray word, can reveal how the file
   * writes numbers.
   */
  #learnAmount(cell: string, withPoint: unknown, withComma: unknown): void {
    const { '.': point, ',': comma } = this.#readings;
    let [hasPoint, hasComma] = [withPoint !== undefined, withComma !== undefined];
    if (!(hasPoint || hasComma) && cell.length < 40) {
      const amount = cell.replace(currency, '');
      [hasPoint, hasComma] = [this.isNumber(amount, '.'), this.isNumber(amount, ',')];
    }
    point.amounts += Number(hasPoint);
    comma.amounts += Number(hasComma);
    if (hasPoint !== hasComma && !lookalike.test(cell)) (hasPoint ? point : comma).hint ??= cell;
  }
}
