import { UsageError } from '../../base/errors.ts';
import type { CsvColumn } from './csv-column.ts';
import { type DecimalMark, shown, type TableOptions } from './table.ts';

/**
 * Returns the decimal mark given by the options, or inferred from the file's columns. Returns
 * undefined if no number depends on it.
 * @throws UsageError if the numbers are ambiguous
 */
export function decimalMarkOf(
  file: string,
  columns: readonly CsvColumn[],
  delimiter: string,
  { decimal, null: nullText, thousands }: TableOptions,
): DecimalMark | undefined {
  if (decimal !== undefined) return decimal;
  if (thousands === '.' || thousands === ',') return thousands === '.' ? ',' : '.';
  const first = (find: (column: CsvColumn) => string | undefined): string | undefined =>
    columns.map(find).find(Boolean);
  const ask = (problem: string): UsageError =>
    new UsageError(
      `${file} ${problem}: name the decimal mark with --decimal . or --decimal , (see also --thousands)`,
    );
  const point = first((column) => column.proofOf('.'));
  const comma = first((column) => column.proofOf(','));
  if (point !== undefined && comma !== undefined && delimiter !== ',') {
    throw ask(`has numbers like ${shown(point)} and like ${shown(comma)}`);
  }
  if (point !== undefined) return '.';

  const open = columns.filter(
    (column) => column.ambiguous && column.hasNumbersWith('.') && column.hasNumbersWith(','),
  );
  if (comma !== undefined) {
    // So far the evidence points to a decimal comma. In a comma-separated file, however, a cell
    // such as "1,2" may be a list or a typo, so it is not enough by itself to justify reading the
    // point in 1.250 as a thousands separator.
    const showsThousands = columns.some((column) => column.proofOf(',')?.includes('.'));
    const pointed = columns.find(
      (column) => column.ambiguous?.includes('.') && column.hasNumbersWith(','),
    )?.ambiguous;
    if (delimiter !== ',' || showsThousands || pointed === undefined) return ',';
    throw ask(`has numbers like ${shown(pointed)} and like ${shown(comma)}`);
  }
  if (open.length === 0) return undefined;
  // The default is a decimal point. Look for signs that the point is a thousands separator instead.
  const isOwnExport = delimiter === ',' && nullText === '';
  const hint = isOwnExport ? undefined : first((column) => column.hintOf(','));
  const doubtful = open.find(
    ({ ambiguous, declared, hasFractions, likelyThousands }) =>
      ambiguous?.includes(',') ||
      delimiter === ';' ||
      hint !== undefined ||
      (declared?.kind === 'integer' &&
        !isOwnExport &&
        (hasFractions || (delimiter !== ',' && likelyThousands !== undefined))),
  )?.ambiguous;
  if (doubtful === undefined) return '.';
  const beside = hint === undefined ? '' : ` beside ${shown(hint)}`;
  throw ask(
    `has ${shown(doubtful)}${beside}, which may be a fraction or have a thousands separator`,
  );
}

/**
 * Returns a warning if the decimal mark defaulted to a point even though a column suggests that the
 * point is a thousands separator.
 */
export function decimalMarkWarnings(
  columns: readonly CsvColumn[],
  mark: DecimalMark | undefined,
  { decimal, thousands }: TableOptions,
): string[] {
  if (mark !== '.' || decimal !== undefined || thousands !== undefined) return [];
  if (columns.some((column) => column.proofOf('.') !== undefined)) return [];
  const cell = columns.map(({ likelyThousands }) => likelyThousands).find(Boolean);
  if (cell === undefined) return [];
  return [
    `${shown(cell)} was read with a decimal point, although the other values are whole numbers (if points separate thousands, add --thousands .)`,
  ];
}
