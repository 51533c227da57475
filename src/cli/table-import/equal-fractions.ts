import { UsageError } from '../../base/errors.ts';
import type { CsvRows } from './csv-rows.ts';
import { type DecimalMark, shown } from './table.ts';

/** The number of rows whose fractions are compared. */
export const comparedFractions = 10_000;
/** The number of columns whose fractions are in memory at once. */
const columnsPerPass = 16;

/** A column that would be stored as REAL although no declared type asks for that. */
export interface RealColumn {
  readonly index: number;
  readonly name: string;
  readonly mark: DecimalMark;
}

/**
 * Rejects the file as ambiguous if two cells of a column would become the same number, like 250.0
 * and 250.00, or 0.1 and 0.10000000000000001. They may be distinct codes.
 */
export async function refuseEqualFractions(
  file: CsvRows,
  columns: readonly RealColumn[],
): Promise<void> {
  // Most columns have a fixed number of decimals or no superfluous digit, and need no memory.
  const ranges = columns.map((column) => ({ ...column, fewest: Infinity, mostPadded: 0 }));
  await forEachFraction(file, ranges, (range, cell, decimals, number) => {
    range.fewest = Math.min(range.fewest, decimals);
    const isPadded = decimals > 1 && decimals < 100 && +number.toFixed(decimals - 1) === number;
    if (isPadded || cell.endsWith('0')) range.mostPadded = Math.max(range.mostPadded, decimals);
  });
  const uneven = ranges.filter(({ fewest, mostPadded }) => mostPadded > fewest);
  while (uneven.length > 0) {
    const some = uneven.splice(0, columnsPerPass).map((one) => ({ ...one, seen: new Map() }));
    await forEachFraction(file, some, ({ mark, name, seen }, cell, decimals, number) => {
      const first: { cell: string; decimals: number } | undefined = seen.get(number);
      if (first === undefined) seen.set(number, { cell, decimals });
      else if (number !== 0 && first.decimals !== decimals) {
        throw new UsageError(
          `${file.source.name}: ${shown(first.cell)} and ${shown(cell)} in the column ${name} would become the same number: add --decimal ${mark} if they are numbers, or first create the table with a TEXT column if they are codes`,
        );
      }
    });
  }
}

/** For each decimal mark, matches the characters that do not affect a number's value. */
const others = { '.': /[^-\d.]/g, ',': /[^-\d,]/g } as const;

async function forEachFraction<Column extends RealColumn>(
  file: CsvRows,
  columns: readonly Column[],
  visit: (column: Column, cell: string, decimals: number, number: number) => void,
): Promise<void> {
  let left = comparedFractions;
  if (columns.length === 0) return;
  for await (const records of file.pass().chunks()) {
    for (const { cells } of records) {
      for (const column of columns) {
        const cell = cells[column.index]?.trim() ?? '';
        const [at, mark] = [cell.indexOf(column.mark), column.mark];
        const number = Number(cell.replace('−', '-').replace(others[mark], '').replace(mark, '.'));
        if (at >= 0 && !/e/i.test(cell)) visit(column, cell, cell.length - at - 1, number);
      }
      if (--left === 0) return;
    }
  }
}
