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
 * Rejects the file as ambiguous if two cells of a column differ only in trailing zeros, like 250.0
 * and 250.00. They may be distinct codes, which would become the same number.
 */
export async function refuseEqualFractions(
  file: CsvRows,
  columns: readonly RealColumn[],
): Promise<void> {
  // Most columns have either a fixed number of decimals or no trailing zeros, and need no memory.
  const ranges = columns.map((column) => ({ ...column, fewest: Infinity, mostPadded: 0 }));
  await forEachFraction(file, ranges, (range, cell, decimals) => {
    range.fewest = Math.min(range.fewest, decimals);
    if (cell.endsWith('0')) range.mostPadded = Math.max(range.mostPadded, decimals);
  });
  const uneven = ranges.filter(({ fewest, mostPadded }) => mostPadded > fewest);
  while (uneven.length > 0) {
    const some = uneven.splice(0, columnsPerPass).map((one) => ({ ...one, seen: new Map() }));
    await forEachFraction(file, some, ({ mark, name, seen }, cell, decimals) => {
      const number = Number(cell.replace('−', '-').replace(others[mark], '').replace(mark, '.'));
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
  visit: (column: Column, cell: string, decimals: number) => void,
): Promise<void> {
  let left = comparedFractions;
  if (columns.length === 0) return;
  for await (const records of file.pass().chunks()) {
    for (const { cells } of records) {
      for (const column of columns) {
        const cell = cells[column.index]?.trim() ?? '';
        const at = cell.indexOf(column.mark);
        if (at >= 0 && !/e/i.test(cell)) visit(column, cell, cell.length - at - 1);
      }
      if (--left === 0) return;
    }
  }
}
