import {
  type CsvDialect,
  type CsvRecord,
  isFigure,
  isLabelled,
  isProse,
  linesOf,
  reachOf,
  widthOf,
} from './csv-records.ts';

/** A record is compared with this many of the records below it. */
const comparedRows = 50;
/** A title rarely has more lines of a key and a value than this. */
const usualPairs = 10;
/** The keys in the summary above a bank statement or a report. */
const summaryKey =
  /\b(account|bank|iban|bic|sort code|holder|owner|customer|client|name|statement|report|period|date|from|to|balance|currency|created|generated|exported|von|bis|compte|titulaire|solde|devise)\b|konto|kunde|inhaber|zeitraum|datum|saldo|währung|erstellt|sortierung/i;

/** A cell that stands for a missing value, and so belongs to a row rather than a header. */
const missingValue = /^\s*(#?n\/a|null|none|nan|-+|\?+)\s*$/i;

/** Where the table begins. Positions refer to the records that were searched. */
export interface HeaderChoice {
  readonly header: number;
  /** A later record that could be the header just as well. The user has to decide. */
  readonly rival: number | undefined;
}

/** What the cells of a record say about it, compared with the columns of figures below it. */
export type Role = 'header' | 'row' | 'unknown';

/** A record that may be the header, with what stands above and below it. */
class Candidate {
  readonly record: CsvRecord;
  readonly width: number;
  /** The records below that have the width of the table. */
  readonly rows: readonly CsvRecord[];
  /** How many columns of figures have a text in this record, and how many have a figure. */
  readonly names: number;
  readonly figures: number;

  constructor(records: readonly CsvRecord[], at: number) {
    const record = records[at] as CsvRecord;
    const below = records.slice(at + 1, at + 1 + comparedRows);
    this.record = record;
    this.width = widthOf(record, below[0]);
    this.rows = below.filter(({ cells }) => cells.length === this.width);
    const overFigures = record.cells.filter((cell, i) => {
      const filled = this.rows.map(({ cells }) => cells[i] ?? '').filter((one) => one.trim());
      return cell.trim() !== '' && 2 * filled.filter(isFigure).length > filled.length;
    });
    this.figures = overFigures.filter(isFigure).length;
    this.names = overFigures.length - this.figures;
  }

  get role(): Role {
    if (this.names > 0) return 'header';
    return this.figures > 0 ? 'row' : 'unknown';
  }
}

/** Says whether a record looks like the header of the records below it. */
export function roleOf(records: readonly CsvRecord[], at: number): Role {
  return new Candidate(records, at).role;
}

/**
 * Finds the header among the first records of a file, none of which is blank. The first record is
 * the header unless the records below show that it is a title.
 * @param namesColumns whether a record lists columns of the table that is being loaded
 */
export function findHeader(
  records: readonly CsvRecord[],
  dialect: CsvDialect,
  namesColumns: (record: CsvRecord) => boolean,
): HeaderChoice {
  let choice: HeaderChoice = { header: 0, rival: undefined };
  let reach = 0;
  // Once two records have had the same length, only a wider table can displace the one they form.
  let hasTable = false;
  for (const [at, record] of records.entries()) {
    const previous = records[at - 1];
    const isWider = reachOf(record) > reach;
    if (record.problem === undefined) reach = Math.max(reach, reachOf(record));
    if (previous === undefined) {
      if (namesColumns(record) && reach >= reachOf(records[1] ?? record)) break;
      continue;
    }
    const isSetApart = record.line > previous.lastLine + 1;
    const hasSameLength = record.cells.length === previous.cells.length;
    const mayFollowTitle = hasSameLength
      ? isSetApart && at - choice.header <= comparedRows
      : !hasTable || (isSetApart && at <= comparedRows);
    if (record.problem === undefined && reachOf(record) > 1 && (isWider || mayFollowTitle)) {
      const above = records.slice(0, at);
      const candidate = new Candidate(records, at);
      let verdict = isWider
        ? judgeWider(candidate, above, dialect.isSpaced)
        : judgeOther(candidate, above, choice.header, hasTable);
      if (namesColumns(record) && verdict !== 'row') return { header: at, rival: undefined };
      if (verdict === 'header') {
        // A stray quote must not hide rows, so the lines are also judged one by one.
        const lines = above.flatMap((one) => linesOf(one, dialect));
        if (mayBeTable(above, candidate) || mayBeTable(lines, candidate)) verdict = 'unknown';
        if (at === 1 && !isSetApart && mayBeFirstRow(record, previous)) verdict = 'unknown';
      }
      if (verdict === 'header') choice = { header: at, rival: undefined };
      if (verdict === 'unknown') choice = { ...choice, rival: choice.rival ?? at };
    }
    hasTable ||= hasSameLength && record.cells.length > 1;
  }
  return choice;
}

/** Whether `record` may be the first row below a header, `first`, that leaves some columns unnamed. */
function mayBeFirstRow(record: CsvRecord, first: CsvRecord): boolean {
  if (record.cells.some((cell) => missingValue.test(cell))) return true;
  const [key = ''] = first.cells;
  if (reachOf(first) < 2 || summaryKey.test(key) || isProse(first)) return false;
  return !first.cells.some((cell) => /[\d:]/.test(cell));
}

/**
 * Whether the lines above a header may be a table of their own, with a footer or a second table
 * below it. Every choice of a header passes this check before the lines above it are skipped.
 */
function mayBeTable(above: readonly CsvRecord[], candidate: Candidate): boolean {
  const { names, record, role, rows, width } = candidate;
  const followsGap = record.line > (above.at(-1)?.lastLine ?? 0) + 1;
  const lines = above.filter((one) => !isLabelled(one));
  // Several rows with several columns of figures, as in a bank statement, are not a footer.
  const isSubstantial = rows.length > 1 && names > 1;
  const single = lines.filter((one) => reachOf(one) === 1);
  if (!isSubstantial && single.length > 2 * (rows.length + 1)) return true;
  const several = lines.filter((one) => reachOf(one) > 1);
  return [...new Set(several.map(({ cells }) => cells.length))].some((length) => {
    const block = several.filter(({ cells }) => cells.length === length);
    // A title may have pairs of a key and a value, but hardly more columns.
    const wide = block.filter(({ cells }) => cells.filter((cell) => cell.trim()).length > 2);
    if (wide.length > 1 || mayBePairedTable(block)) return true;
    if (block.length < 3) return false;
    if (role !== 'header') return true;
    const beginsWithNames = !block[0]?.cells.some((cell) => /\d/.test(cell));
    if (block.length > usualPairs && beginsWithNames) return true;
    // Padded lines that run straight into the table may be its own header and its first rows.
    const hasFigures = block.slice(1).every(({ cells }) => cells.some(isFigure));
    if (length === width && !followsGap && beginsWithNames && hasFigures) return true;
    return !isSubstantial && block.length > rows.length + 1;
  });
}

/** Whether lines with two values each may be a small table, rather than keys and their values. */
function mayBePairedTable(block: readonly CsvRecord[]): boolean {
  const [first, ...rest] = block.filter((one) => !isProse(one));
  if (first === undefined || rest.length === 0) return false;
  const lines = [first, ...rest];
  const keys = lines.map(({ cells }) => cells[0] ?? '').filter((key) => summaryKey.test(key));
  if (2 * keys.length > lines.length) return false;
  const mayBeHeader = !first.cells.some((cell) => /\b\d+\b/.test(cell));
  return mayBeHeader || 2 * rest.filter(({ cells }) => cells.some(isFigure)).length > rest.length;
}

/** Judges a record that fills more cells than any record above it. */
function judgeWider(candidate: Candidate, above: readonly CsvRecord[], isSpaced: boolean): Role {
  const { names, record, role, rows, width } = candidate;
  const several = above.filter((one) => reachOf(one) > 1 && one.problem === undefined);
  const areLabels = several.every(({ cells }) => /:\s*$/.test(cells[0] ?? ''));
  // A title's first cell is a label. Figures there belong to the rows of a table.
  const hasRows = several.some(({ cells }) => isFigure(cells[0]));
  const lastOfSeveral = several.at(-1) ?? above[0] ?? record;
  const isSetApart = [...above, record].some(
    ({ line }, i, all) => line > lastOfSeveral.line && line > (all[i - 1]?.lastLine ?? 0) + 1,
  );
  const isPadded = above.some(({ cells }) => cells.length === width);

  if (!isPadded) {
    // The lines above have too few cells to be rows of this table, but may be a table themselves.
    if (rows.length === 0) {
      const isEmptyTable = !hasRows && !record.cells.some(isFigure);
      if (isEmptyTable && areLabels && (isSetApart || above.length === 1)) return 'header';
      return 'row';
    }
    if (role === 'header') return hasRows ? 'unknown' : 'header';
    if (several.length === 0) {
      if (isSetApart) return 'header';
      // The lines may be one column whose cells contain the delimiter, like "Doe, Jane" or "1,50".
      const hasSpace = isSpaced || record.cells[1]?.startsWith(' ');
      const isName = above.length === 1 && /^\s*\S+( \S+)?\s*$/.test(above[0]?.cells[0] ?? '');
      const mayBeColumn = role === 'row' || hasSpace || isName || above.length > rows.length + 1;
      return mayBeColumn ? 'unknown' : 'header';
    }
    if (!isSetApart) return 'row';
    return hasRows || (!areLabels && several.length > rows.length + 1) ? 'unknown' : 'header';
  }

  // Spreadsheets pad a title to the width of the table, so only the content tells it from rows.
  if (role === 'row' && several.length > 0) return 'row';
  const reachAbove = above.reduce((most, one) => Math.max(most, reachOf(one)), 0);
  const areRowsWider = 2 * rows.filter((row) => reachOf(row) > reachAbove).length > rows.length;
  const followsGap = record.line > (above.at(-1)?.lastLine ?? 0) + 1;
  if (several.length === 0) {
    if (role === 'row' && !areRowsWider) return 'row';
    // Without a gap or names above figures, the first line may be a header that names one column.
    const isLone = above.length === 1 && (followsGap || reachOf(record) > 2);
    return (isLone || areRowsWider) && (role === 'header' || followsGap) ? 'header' : 'unknown';
  }
  if (!hasRows) {
    const beginsWithTitle = above[0] !== several[0];
    if (areLabels || (followsGap && beginsWithTitle && several.length === 1)) return 'header';
    if (areRowsWider && names > (isSetApart ? 0 : 1)) return 'header';
  }
  // A remark beside one row makes that row wider, too.
  return followsGap || (areRowsWider && role === 'header') ? 'unknown' : 'row';
}

/** Judges a record that is no wider than the title that may stand above it. */
function judgeOther(
  { figures, record, role, rows, width }: Candidate,
  above: readonly CsvRecord[],
  header: number,
  hasTable: boolean,
): Role {
  if (rows.length === 0 || role === 'row') return 'row';
  const followsGap = record.line > (above.at(-1)?.lastLine ?? 0) + 1;
  const mayBeRows = above.some((one) => one.problem === undefined && one.cells.length === width);
  if (!mayBeRows && !hasTable && (role === 'header' || followsGap)) return 'header';
  if (role !== 'header' || figures > 0 || !followsGap || reachOf(record) < width) return 'row';
  // Below a header and rows that agree with each other, this is one more row, or a footer.
  const hasRowsAbove = roleOf(above, header) === 'header';
  return hasRowsAbove ? 'row' : 'unknown';
}
