import { UsageError } from '../../base/errors.ts';
import type { Value } from '../../protocol/values.ts';
import { type CellReader, CsvColumn } from './csv-column.ts';
import { describeDelimiter, detectLayout } from './csv-layout.ts';
import { type CsvRecord, isFigure, readLines } from './csv-records.ts';
import { CsvRows } from './csv-rows.ts';
import { decimalMarksOf } from './decimal-mark.ts';
import { DeclaredColumn } from './declared-column.ts';
import { refuseEqualFractions } from './equal-fractions.ts';
import {
  distinctNames,
  type ExistingColumn,
  type ExistingTable,
  renameWarnings,
} from './existing-table.ts';
import type { SourceText } from './source-text.ts';
import {
  badLine,
  type Chunk,
  type DecimalMark,
  type Extent,
  type FileTable,
  MisleadingSample,
  type Row,
  sampleRows,
  shown,
  type TableOptions,
} from './table.ts';

interface DescribedColumn {
  readonly name: string;
  readonly type: string;
  /**
   * Whether the column is ignored, either because it is a generated column or because it has
   * neither a name nor any value. Spreadsheets export such empty columns if their cells were once
   * in use.
   */
  readonly isUnused: boolean;
  readonly read: CellReader;
  readonly declared: DeclaredColumn | undefined;
}

/**
 * Reads a CSV or TSV file as a table.
 * @throws UsageError if the file is ambiguous or doesn't match the existing table
 */
export async function csvTable(
  source: SourceText,
  options: TableOptions,
  existing: ExistingTable | undefined,
  extent: Extent,
): Promise<FileTable> {
  const layout = await detectLayout(source, options, existing, extent);
  const file = await CsvRows.open(source, layout, options);
  const names = file.header?.cells ?? [];
  const targets = existing && targetsOf(file, existing);
  const columns = Array.from({ length: file.width }, (_, i) => {
    const target = targets?.[i];
    return new CsvColumn(target && new DeclaredColumn(target, options), options, file.isExact);
  });
  const isSample = !(await scan(file, columns, extent));
  if (isSample && columns.some((column) => column.needsFullScan)) throw new MisleadingSample();
  const newNames = distinctNames(columns.map((_, i) => names[i] ?? ''));
  let marks: readonly (DecimalMark | undefined)[];
  try {
    marks = decimalMarksOf(source.name, columns, layout.delimiter, options);
    if (!existing && options.header === undefined) refuseRowAsHeader(file, columns, marks);
    if (!existing && options.skip === undefined) refuseSecondHeader(file, columns);
    const reals = columns.flatMap((column, index) => {
      const [mark, name] = [marks[index] ?? '.', targets?.[index]?.name ?? newNames[index] ?? ''];
      return !column.isNumeric && column.typeWith(mark) === 'REAL' ? { index, mark, name } : [];
    });
    if (options.decimal === undefined) await refuseEqualFractions(file, reals);
  } catch (error) {
    throw isSample ? new MisleadingSample() : error;
  }
  const declaredColumns = columns.flatMap(({ declared }) => declared ?? []);
  for (const declared of declaredColumns) declared.decide(source.name, 'csv', isSample);
  const described = columns.map((column, i): DescribedColumn => {
    const type = column.typeWith(marks[i] ?? '.');
    const isUnused =
      targets?.[i]?.isGenerated ??
      (file.header !== undefined && type === 'empty' && !names[i]?.trim());
    if (existing && !targets?.[i] && !isUnused)
      throw existing.lacks(file.location, newNames[i] ?? '');
    const name = targets?.[i]?.name ?? newNames[i] ?? '';
    const { declared } = column;
    return {
      name,
      type: type === 'empty' ? 'TEXT' : type,
      isUnused,
      read: column.reader(marks[i] ?? '.', isSample),
      declared,
    };
  });
  let pass = file.pass();
  return {
    columns: described.filter(({ isUnused }) => !isUnused),
    findings: [...findingsOf(file, marks), ...declaredColumns.flatMap(({ findings }) => findings)],
    firstConvertedIn: (line) => declaredColumns.flatMap((one) => one.firstConvertedIn(line)),
    report: () => [
      ...(existing?.generatedWarnings(described.map(({ name }) => name)) ?? []),
      ...(existing ? [] : renameWarnings(names, newNames)),
      ...described.flatMap(({ name }, i) => columns[i]?.warnings(name, marks[i] ?? '.') ?? []),
      ...pass.warnings,
      ...pass.account.report(),
    ],
    async *chunks() {
      pass = file.pass();
      for (const column of columns) column.reset();
      for await (const records of pass.chunks()) yield valuesOf(records, described, file);
      await pass.account.addExcerpts((range) => readLines(source, layout.newline, range));
    },
  };
}

/**
 * Maps each cell of a row to a column of the table, or to undefined where the header has no name.
 */
function targetsOf(
  { header: record, location, width }: CsvRows,
  table: ExistingTable,
): readonly (ExistingColumn | undefined)[] {
  const header = record?.cells;
  if (header === undefined) {
    if (width === table.columns.length) return table.columns;
    if (width === table.allColumns.length) return table.allColumns;
    throw new UsageError(
      `${location}: ${width} cells, and ${table.name} has ${table.columns.length} columns (see --delimiter and --skip)`,
    );
  }
  const targets = header.map((name) => table.find(name));
  for (const [i, name] of header.entries()) {
    const target = targets[i];
    if (target === undefined && name.trim() !== '') {
      throw table.lacks(
        location,
        name,
        targets.some(Boolean)
          ? ''
          : '; if this line is not a header, add --no-header or --skip, or see --delimiter',
      );
    }
    if (target !== undefined && targets.indexOf(target) < i) {
      throw new UsageError(`${location}: the column ${shown(name)} appears twice`);
    }
  }
  return targets;
}

/**
 * Feeds the cells to their columns for type inference. Returns true if the whole file was scanned.
 */
async function scan(
  file: CsvRows,
  columns: readonly CsvColumn[],
  extent: Extent,
): Promise<boolean> {
  let count = 0;
  for await (const records of file.pass().chunks()) {
    if (extent === 'sample' && count >= sampleRows) return false;
    for (const [i, column] of columns.entries()) {
      for (const { cells, quoted } of records) {
        if (file.options.quotedText && quoted.includes(i)) column.learnQuoted();
        column.learn(cells[i] ?? '');
      }
    }
    count += records.length;
  }
  return true;
}

/**
 * Rejects the file as ambiguous if its first line has a number above every numeric column. That
 * line may be a data row, which would be lost if it were taken as the header. In a file without
 * numbers, dates, amounts and patterns such as email addresses are checked instead.
 */
function refuseRowAsHeader(
  { first: { cells, line }, layout, location, options, second }: CsvRows,
  columns: readonly CsvColumn[],
  marks: readonly (DecimalMark | undefined)[],
): void {
  const isNumber = cells.flatMap((name, i) => {
    const mark = marks[i] ?? '.';
    if (name.trim() === '' || !columns[i]?.hasNumbersWith(mark)) return [];
    return columns[i].isNumber(name, '.') || columns[i].isNumber(name, ',');
  });
  const overFigures = cells.filter((name, i) => name.trim() !== '' && isFigure(second?.cells[i]));
  const signs = isNumber.length > 0 ? isNumber : overFigures.map(isFigure);
  if ((signs.length === 0 || signs.includes(false)) && !layout.isHeaderLikeRows) return;
  // Without a header, no title is detected.
  const skip = line > 1 && options.skip === undefined ? ` --skip ${line - 1}` : '';
  throw new UsageError(
    `${location}: this may be a header or a row: say which with --header or --no-header${skip}`,
  );
}

/**
 * Rejects the file as ambiguous if the header has empty cells and the next line has text above
 * every numeric column. In that case the first line may merely label groups of columns, and the
 * second line may be the real header.
 */
function refuseSecondHeader(
  { header, location, second }: CsvRows,
  columns: readonly CsvColumn[],
): void {
  if (header === undefined || second === undefined) return;
  const hasGaps = header.cells
    .slice(1)
    .some((name, i) => name.trim() === '' && second.cells[i + 1]?.trim());
  const strays = columns.flatMap(({ stray }, i) =>
    stray === undefined ? [] : stray === second.cells[i],
  );
  if (!hasGaps || strays.length === 0 || strays.includes(false)) return;
  throw new UsageError(
    `${location}: the header may be this line or the next: say which with --skip ${header.line - 1} or --skip ${second.line - 1}`,
  );
}

function valuesOf(
  records: readonly CsvRecord[],
  columns: readonly DescribedColumn[],
  file: CsvRows,
): Chunk<Row> {
  const width = columns.filter(({ isUnused }) => !isUnused).length;
  const { quotedText } = file.options;
  const valuesIn = ({ cells, line, quoted }: CsvRecord): Row => {
    const values = new Array<Value>(width);
    let i = 0;
    let at = 0;
    for (const { declared, isUnused, name, read } of columns) {
      const cell = cells[i] ?? '';
      const value = read(cell, (cell === '' || quotedText === true) && quoted.includes(i), line);
      i++;
      if (value === undefined) {
        const cause = `${shown(cell)} is not a number that the column ${name} can hold (see --decimal, --thousands, --null and --skip-footer)`;
        throw badLine(file.source.name, line, cause);
      }
      if (value.type === 'textWithNul') file.checkNul(line);
      if (!isUnused) values[at++] = declared === undefined ? value : declared.fit(value, line);
    }
    return values;
  };
  // Copy the line numbers, so that the inserter doesn't keep the cells alive while it holds on to
  // `lineOf`.
  const lines = records.map(({ line }) => line);
  return { rows: records.map(valuesIn), lineOf: (row) => lines[row] ?? 0 };
}

function findingsOf(
  { header, layout }: CsvRows,
  marks: readonly (DecimalMark | undefined)[],
): string[] {
  const { quote } = layout;
  return [
    describeDelimiter(layout),
    ...(quote === '"' ? [] : [quote === undefined ? 'no quoting' : `quoted with ${quote}`]),
    ...(marks.includes('.') ? ['decimal points'] : []),
    ...(marks.includes(',') ? ['decimal commas'] : []),
    header === undefined ? 'no header' : `header in line ${header.line}`,
  ];
}
