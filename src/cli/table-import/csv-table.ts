import { UsageError } from '../../base/errors.ts';
import type { Value } from '../../protocol/values.ts';
import { type CellReader, CsvColumn, decimalMarkOf } from './csv-column.ts';
import { type CsvLayout, detectLayout, nameOfDelimiter } from './csv-layout.ts';
import type { Cells } from './csv-records.ts';
import { CsvRows } from './csv-rows.ts';
import { distinctNames, type ExistingColumn, type ExistingTable } from './existing-table.ts';
import { numberIn } from './numbers.ts';
import type { SourceText } from './source-text.ts';
import {
  badLine,
  type Chunk,
  type DecimalMark,
  type Extent,
  type FileTable,
  type Row,
  SampleMisleads,
  sampleRows,
  shown,
  type TableOptions,
} from './table.ts';

/** Spreadsheets often end with a row of sums. */
const totalLabel = /^\s*((grand )?totals?|sum|summe|gesamt):?\s*$/i;

/** Reads a CSV or TSV file as a table. @throws UsageError when it is ambiguous, or does not fit the existing table */
export async function csvTable(
  source: SourceText,
  options: TableOptions,
  existing: ExistingTable | undefined,
  extent: Extent,
): Promise<FileTable> {
  const layout = await detectLayout(source, options);
  const file = await CsvRows.open(source, layout, options.header !== false);
  const names = file.header ?? [];
  const targets = existing && targetsOf(file, existing);
  const columns = Array.from(
    { length: file.width },
    (_, i) => new CsvColumn(targets?.[i]?.affinity ?? 'none', options.null),
  );
  const isSample = !(await scan(file, columns, extent));
  let mark: DecimalMark | undefined;
  try {
    mark = options.decimal ?? decimalMarkOf(source.name, columns, layout.delimiter);
    if (!existing && options.header === undefined) refuseRowAsHeader(file, columns, mark ?? '.');
    if (!existing && options.skip === undefined) refuseSecondHeader(file, columns);
  } catch (error) {
    throw isSample ? new SampleMisleads() : error;
  }
  const style = { mark: mark ?? '.', isGuess: isSample && mark === undefined };
  const newNames = distinctNames(columns.map((_, i) => names[i] ?? ''));
  const described = columns.map((column, i) => {
    const type = column.typeWith(style.mark);
    // Spreadsheets save columns that were once in use.
    const isUnused = file.header !== undefined && type === 'empty' && !names[i]?.trim();
    if (existing && !targets?.[i] && !isUnused) throw existing.lacks(file.place, newNames[i] ?? '');
    const name = targets?.[i]?.name ?? newNames[i] ?? '';
    return { name, type: type === 'empty' ? 'TEXT' : type, isUnused, read: column.reader(style) };
  });
  const warnings = columns.flatMap(({ stray }, i) => {
    if (existing || stray === undefined) return [];
    return `${newNames[i]} has mostly numbers, and is TEXT because of ${shown(stray)} (see --null)`;
  });
  return {
    warnings,
    columns: described.filter(({ isUnused }) => !isUnused),
    findings: findingsOf(file, layout, mark),
    async *chunks() {
      let last: Cells = [];
      for await (const chunk of file.chunks()) {
        last = chunk.rows.at(-1) ?? last;
        yield valuesOf(chunk, described, source.name);
      }
      const label = last.find((cell) => cell.trim() !== '') ?? '';
      if (totalLabel.test(label))
        warnings.push(`the last row begins with ${shown(label)}, and was loaded like the others`);
    },
  };
}

/** The column of the table for each cell of a row. Undefined: the header has no name there. */
function targetsOf(
  { header, place, width }: CsvRows,
  table: ExistingTable,
): readonly (ExistingColumn | undefined)[] {
  if (header === undefined) {
    if (width === table.columns.length) return table.columns;
    throw new UsageError(
      `${place}: ${width} cells, and ${table.name} has ${table.columns.length} columns`,
    );
  }
  const targets = header.map((name) => table.find(name));
  for (const [i, name] of header.entries()) {
    const target = targets[i];
    if (target === undefined && name.trim() !== '') {
      throw table.lacks(
        place,
        name,
        targets.some(Boolean) ? '' : '; if this line is no header, add --no-header or --skip',
      );
    }
    if (target !== undefined && targets.indexOf(target) < i) {
      throw new UsageError(`${place}: the column ${shown(name)} is there twice`);
    }
  }
  return targets;
}

/** Shows the columns their cells. Returns whether they have seen all. */
async function scan(
  file: CsvRows,
  columns: readonly CsvColumn[],
  extent: Extent,
): Promise<boolean> {
  let count = 0;
  for await (const { rows } of file.chunks()) {
    if (extent === 'sample' && count >= sampleRows) return false;
    for (const [i, column] of columns.entries())
      for (const cells of rows) column.learn(cells[i] ?? '');
    count += rows.length;
  }
  return true;
}

/** A first line with a number above each column of numbers may be a row, which must not get lost as a header. */
function refuseRowAsHeader(
  { header = [], place }: CsvRows,
  columns: readonly CsvColumn[],
  mark: DecimalMark,
): void {
  const above = header.filter((name, i) => name.trim() !== '' && columns[i]?.hasNumbersWith(mark));
  if (above.length === 0 || !above.every((name) => numberIn(name, mark, true))) return;
  throw new UsageError(
    `${place}: this may be a header or a row: say which with --header or --no-header`,
  );
}

/** A header with gaps may only name groups of columns, when a text follows above each column of numbers. */
function refuseSecondHeader(
  { header = [], line, place, second }: CsvRows,
  columns: readonly CsvColumn[],
): void {
  const hasGaps = header
    .slice(1)
    .some((name, i) => name.trim() === '' && second?.cells[i + 1]?.trim());
  const strays = columns.flatMap(({ stray }, i) =>
    stray === undefined ? [] : stray === second?.cells[i],
  );
  if (second === undefined || !hasGaps || strays.length === 0 || strays.includes(false)) return;
  throw new UsageError(
    `${place}: the header may be this line or the next: say which with --skip ${line - 1} or --skip ${second.line - 1}`,
  );
}

function valuesOf(
  { lineOf, rows }: Chunk<Cells>,
  columns: readonly { name: string; isUnused: boolean; read: CellReader }[],
  file: string,
): Chunk<Row> {
  const valuesIn = (cells: Cells, row: number): Row => {
    const values: Value[] = [];
    let i = 0;
    for (const { isUnused, name, read } of columns) {
      const cell = cells[i++] ?? '';
      const value = read(cell);
      if (value === undefined) {
        const cause = `${shown(cell)} is no number that the column ${name} can hold (see --decimal and --null)`;
        throw badLine(file, lineOf(row), cause);
      }
      if (!isUnused) values.push(value);
    }
    return values;
  };
  return { rows: rows.map(valuesIn), lineOf };
}

function findingsOf(
  { header, line }: CsvRows,
  { delimiter }: CsvLayout,
  mark: DecimalMark | undefined,
): string[] {
  return [
    `cells separated by ${nameOfDelimiter(delimiter)}`,
    ...(mark === undefined ? [] : [mark === ',' ? 'decimal commas' : 'decimal points']),
    header === undefined ? 'no header' : `header in line ${line}`,
  ];
}
