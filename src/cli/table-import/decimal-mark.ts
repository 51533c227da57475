import { UsageError } from '../../base/errors.ts';
import type { CsvColumn } from './csv-column.ts';
import { type DecimalMark, namedMarkOf, shown, type TableOptions } from './table.ts';

/**
 * Returns each column's decimal mark, or undefined if none of its numbers depends on it. Only a flag
 * or a column's own cells can make a point or a comma a thousands separator. The other columns can
 * at most confirm a decimal mark, or cast doubt on it.
 * @throws UsageError if the numbers are ambiguous
 */
export function decimalMarksOf(
  file: string,
  columns: readonly CsvColumn[],
  delimiter: string,
  options: TableOptions,
): (DecimalMark | undefined)[] {
  const first = (find: (column: CsvColumn) => string | undefined): string | undefined =>
    columns.map(find).find(Boolean);
  const point = first((column) => column.proofOf('.'));
  const comma = first((column) => column.proofOf(','));
  const isOwnExport = delimiter === ',' && options.null === '';
  const commaSign = comma ?? (isOwnExport ? undefined : first((column) => column.hintOf(',')));
  const ask = (problem: string): UsageError =>
    new UsageError(
      `${file} has ${problem}: name the decimal mark with --decimal . or --decimal , (or add --thousands none if no number has a thousands separator)`,
    );
  const mixed = (withPoint: string, withComma: string): UsageError =>
    ask(`numbers like ${shown(withPoint)} and like ${shown(withComma)}`);
  const ambiguous = (cell: string, other?: string): UsageError =>
    ask(
      `${shown(cell)}${other ? ` beside ${shown(other)}` : ''}, which may be a fraction or have a thousands separator`,
    );

  const markOf = (column: CsvColumn): DecimalMark | undefined => {
    if (column.proofOf('.') !== undefined) return '.';
    const { '.': withPoint, ',': withComma } = column.ambiguous;
    const ownComma = column.proofOf(',');
    if (ownComma !== undefined) {
      // In a comma-separated file, a cell such as "1,2" may be a list or a typo.
      if (point !== undefined && options.thousands !== 'none') {
        if (delimiter !== ',' || column.isNumeric) throw mixed(point, ownComma);
        return '.';
      }
      if (delimiter !== ',') return ',';
      if (withPoint && !ownComma.includes('.')) throw mixed(withPoint, ownComma);
      return point === undefined || column.isNumeric ? ',' : '.';
    }
    const isOpen = column.isNumeric || (column.hasNumbersWith('.') && column.hasNumbersWith(','));
    if (!isOpen) return undefined;
    if (withComma !== undefined) {
      // Semicolons are the delimiter of the locales that have decimal commas.
      if (delimiter === ';' && comma && !point && !withPoint) return ',';
      throw ambiguous(withComma);
    }
    if (withPoint === undefined) return column.isNumeric && comma && !point ? ',' : undefined;
    if (commaSign && !(point && delimiter === ',')) throw ambiguous(withPoint, commaSign);
    if (column.isNumeric && column.likelyThousands) throw ambiguous(column.likelyThousands);
    const isMisfit = column.declared?.kind === 'integer' && column.hasFractions && !isOwnExport;
    if (point === undefined && (delimiter === ';' || isMisfit)) throw ambiguous(withPoint);
    return '.';
  };
  return columns.map((column) => namedMarkOf(options) ?? markOf(column));
}
