import {
  type CsvDialect,
  type CsvRecord,
  filledWidthOf,
  isFigure,
  isLabelled,
  isProse,
  linesOf,
  widthOf,
} from './csv-records.ts';

/** How many of the following records a candidate header is compared with. */
const comparedRows = 50;
/** The title block above a table rarely has more key-value lines than this. */
const usualPairs = 10;
/** Beyond this many key-value lines, shape alone does not make a block a title. */
const maxTitlePairs = 30;
/** Matches the keys in the summary at the top of a bank statement or report. */
const summaryKey =
  /\b(account|bank|iban|bic|sort code|holder|owner|customer|client|name|statement|report|period|date|from|to|balance|currency|created|generated|exported|von|bis|compte|titulaire|solde|devise)\b|konto|kunde|inhaber|zeitraum|datum|saldo|währung|erstellt|sortierung/i;

/** Matches a placeholder for a missing value, which belongs in a row rather than a header. */
const missingValue = /^\s*(#?n\/a|null|none|nan|-+|\?+)\s*$/i;

/** Match an email address, a URL, a path, and a UUID or hash. */
const valuePatterns = [/^\S+@\S+\.\S+$/, /^\w+:\/\//, /^(\/|\w:\\)\S/, /^[\da-f:-]{16,}$/i];

/** Where the table starts, as indexes into the records that were searched. */
export interface HeaderChoice {
  readonly header: number;
  /**
   * The index of a later record that is just as likely to be the header, if there is one. The user
   * then has to choose between the two.
   */
  readonly rival: number | undefined;
}

/** What a record appears to be, judging by the numeric columns below it. */
export type Role = 'header' | 'row' | 'unknown';

/** A record that might be the header, with the evidence from the records below it. */
class Candidate {
  readonly record: CsvRecord;
  readonly width: number;
  /** The following records that have the table's width. */
  readonly rows: readonly CsvRecord[];
  /**
   * These two counts consider only the columns that are mostly numeric below this record. `names`
   * is the number of them in which this record has text, which suggests a header. `figures` is the
   * number in which it has a number, amount or date, which suggests a data row.
   */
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

/** Classifies a record as the header of the records below it, a row, or unknown. */
export function roleOf(records: readonly CsvRecord[], at: number): Role {
  return new Candidate(records, at).role;
}

/**
 * Finds the header among the first non-blank records of a file. The first record is the header
 * unless the records below it show that it is a title.
 * @param namesColumns returns true if a record lists columns of the target table
 */
export function findHeader(
  records: readonly CsvRecord[],
  dialect: CsvDialect,
  namesColumns: (record: CsvRecord) => boolean,
): HeaderChoice {
  let choice: HeaderChoice = { header: 0, rival: undefined };
  let reach = 0;
  // Set once two consecutive records have had the same number of cells, which suggests that the
  // table has begun. After that, it takes stronger evidence for a later record to become the
  // header.
  let hasTable = false;
  for (const [at, record] of records.entries()) {
    const previous = records[at - 1];
    const isWider = filledWidthOf(record) > reach;
    if (record.problem === undefined) reach = Math.max(reach, filledWidthOf(record));
    if (previous === undefined) {
      if (namesColumns(record) && reach >= filledWidthOf(records[1] ?? record)) break;
      continue;
    }
    const isSetApart = record.line > previous.lastLine + 1;
    const hasSameLength = record.cells.length === previous.cells.length;
    const mayFollowTitle = hasSameLength
      ? isSetApart && at - choice.header <= comparedRows
      : !hasTable || (isSetApart && at <= comparedRows);
    if (record.problem === undefined && filledWidthOf(record) > 1 && (isWider || mayFollowTitle)) {
      const above = records.slice(0, at);
      const candidate = new Candidate(records, at);
      let verdict = isWider
        ? judgeWider(candidate, above, dialect.isSpaced)
        : judgeOther(candidate, above, choice.header, hasTable);
      if (namesColumns(record) && verdict !== 'row') return { header: at, rival: undefined };
      if (verdict === 'header') {
        // A stray quote can merge several rows into one record, so also examine the lines
        // individually.
        const lines = above.flatMap((one) => linesOf(one, dialect));
        if (mayBeTable(above, candidate) || mayBeTable(lines, candidate)) verdict = 'unknown';
        if (at === 1 && !isSetApart && mayBeFirstRow(record, previous)) verdict = 'unknown';
      }
      if (verdict === 'header') choice = { header: at, rival: undefined };
      if (verdict === 'unknown') choice = { ...choice, rival: choice.rival ?? at };
    }
    hasTable ||= hasSameLength && record.cells.length > 1;
  }
  const header = choice.rival === undefined ? undefined : headerBelowTitle(records, dialect);
  if (header !== undefined) choice = { header, rival: undefined };
  const isOpen = choice.rival === undefined && mayBeLists(records, choice.header, dialect);
  return isOpen ? { header: 0, rival: choice.header } : choice;
}

/**
 * Returns true if the supposed title may be the header of a single column of lists such as
 * `red;green`, because nothing sets the record `at` apart from the lines above or the rows below.
 */
function mayBeLists(records: readonly CsvRecord[], at: number, dialect: CsvDialect): boolean {
  if (at === 0 || dialect.delimiter === '\t') return false;
  const isColumn = records
    .slice(0, at)
    .every(({ cells, lastLine }, i) => cells.length === 1 && records[i + 1]?.line === lastLine + 1);
  if (!isColumn || !/^[^\s:]+( [^\s\d:]+){0,2}$/.test(records[0]?.cells[0]?.trim() ?? ''))
    return false;
  const { record, role, rows } = new Candidate(records, at);
  const shapeOf = (cell = ''): string =>
    cell
      .replace(/\p{Lu}+/gu, 'A')
      .replace(/[\p{Ll}\p{Lo}]+/gu, 'a')
      .replace(/\d+/g, '0');
  const isLikeRows = (cell: string, i: number): boolean =>
    rows.some(({ cells }) => shapeOf(cells[i]) === shapeOf(cell));
  return role !== 'header' && (record.cells.every(isLikeRows) || hasPatternsOfRows(records, at));
}

/**
 * Returns true if some columns below a record follow a pattern, such as email addresses or SKU-001,
 * and the record follows it in each of them. Column names do not.
 */
export function hasPatternsOfRows(records: readonly CsvRecord[], at: number): boolean {
  const { record, role, rows } = new Candidate(records, at);
  const signs = record.cells.flatMap((cell, i) => {
    const patterns = rows.map(({ cells }) => patternOf(cells[i])).filter(Boolean);
    const usual = patterns.find((a) => 2 * patterns.filter((b) => a === b).length > rows.length);
    return usual === undefined || cell.trim() === '' ? [] : patternOf(cell) === usual;
  });
  return role !== 'header' && signs.length > 0 && !signs.includes(false);
}

function patternOf(cell = ''): string | undefined {
  const text = cell.slice(0, 200).trim();
  const known = valuePatterns.find((pattern) => pattern.test(text));
  return known?.source ?? (/\d/.test(text) ? text.replace(/\d+/g, '0') : undefined);
}

/**
 * Settles a tie by shape: the header is the first record that fills the table's width, if the lines
 * above it have one cell each or are set apart by an empty line. Returns undefined if the file has
 * another shape, or if skipping those lines is likely to drop data.
 */
function headerBelowTitle(records: readonly CsvRecord[], dialect: CsvDialect): number | undefined {
  const reach = records.reduce((max, one) => Math.max(max, filledWidthOf(one)), 0);
  const at = records.findIndex((one) => filledWidthOf(one) === reach);
  if (at <= 0) return undefined;
  const { record, role, rows, width } = new Candidate(records, at);
  const above = records.slice(0, at);
  const gap = above.findLastIndex((one, i) => (records[i + 1]?.line ?? 0) > one.lastLine + 1);
  if (above.slice(gap + 1).some((one) => filledWidthOf(one) > 1)) return undefined;
  if (role === 'row' || record.cells.some((cell) => missingValue.test(cell))) return undefined;
  // A single column of values such as "Doe, Jane" has the same shape.
  const hasSpace = dialect.isSpaced || record.cells[1]?.startsWith(' ');
  const isPadded = above.some(({ cells }) => cells.length === width);
  if (gap < 0 && !isPadded && width === 2 && role !== 'header' && hasSpace) return undefined;

  const lines = above.flatMap((one) => linesOf(one, dialect));
  const several = lines.filter((one) => filledWidthOf(one) > 1);
  if (several.length > maxTitlePairs) return undefined;
  if (several.filter(({ cells }) => isFigure(cells[0])).length > 1) return undefined;
  // The table must outweigh its title. Padded lines could be rows, so below them only the rows that
  // fill more cells count, unless the header stands out by its content.
  const wide = several.filter((one) => filledWidthOf(one) > 2);
  const size = Math.max(several.length, 2 * wide.length, lines.length - several.length);
  if (role === 'header' || !isPadded) return records.length - at >= size ? at : undefined;
  const wider = rows.filter((row) => above.every((one) => filledWidthOf(row) > filledWidthOf(one)));
  return wider.length >= size && 2 * wider.length > rows.length ? at : undefined;
}

/**
 * Returns true if `first` could be a header that leaves some columns unnamed, with `record` as its
 * first row.
 */
function mayBeFirstRow(record: CsvRecord, first: CsvRecord): boolean {
  if (record.cells.some((cell) => missingValue.test(cell))) return true;
  const [key = ''] = first.cells;
  if (filledWidthOf(first) < 2 || isProse(first)) return false;
  // A line of lowercase identifiers such as `name,city` may be a header. Check this first, because
  // "name" is also a typical key in the key-value summary above a report, which is not written in
  // that style.
  if (first.cells.every((cell) => /^\s*([a-z_]+\s*)?$/.test(cell))) return true;
  if (summaryKey.test(key)) return false;
  return !first.cells.some((cell) => /[\d:]/.test(cell));
}

/**
 * Returns true if the lines above a candidate header could be a table in their own right, in which
 * case the candidate would start a footer or a second table. Lines above a header are never skipped
 * without this check.
 */
function mayBeTable(above: readonly CsvRecord[], candidate: Candidate): boolean {
  const { names, record, role, rows, width } = candidate;
  const followsGap = record.line > (above.at(-1)?.lastLine ?? 0) + 1;
  const lines = above.filter((one) => !isLabelled(one));
  // The candidate is unlikely to start a footer if it has text above several numeric columns and
  // several rows follow it, as in a bank statement.
  const isSubstantial = rows.length > 1 && names > 1;
  const single = lines.filter((one) => filledWidthOf(one) === 1);
  if (!isSubstantial && single.length > 2 * (rows.length + 1)) return true;
  const several = lines.filter((one) => filledWidthOf(one) > 1);
  return [...new Set(several.map(({ cells }) => cells.length))].some((length) => {
    const block = several.filter(({ cells }) => cells.length === length);
    // A title block may contain key-value pairs, but rarely has more than two columns.
    const wide = block.filter(({ cells }) => cells.filter((cell) => cell.trim()).length > 2);
    if (wide.length > 1 || mayBePairedTable(block)) return true;
    if (block.length < 3) return false;
    if (role !== 'header') return true;
    const beginsWithNames = !block[0]?.cells.some((cell) => /\d/.test(cell));
    if (block.length > usualPairs && beginsWithNames) return true;
    // Lines of the same width directly above the candidate may be the table's real header and first
    // rows.
    const hasFigures = block.slice(1).every(({ cells }) => cells.some(isFigure));
    if (length === width && !followsGap && beginsWithNames && hasFigures) return true;
    return !isSubstantial && block.length > rows.length + 1;
  });
}

/**
 * Returns true if lines with two values each could be a small table rather than key-value pairs.
 */
function mayBePairedTable(block: readonly CsvRecord[]): boolean {
  const [first, ...rest] = block.filter((one) => !isProse(one));
  if (first === undefined || rest.length === 0) return false;
  const lines = [first, ...rest];
  const keys = lines.map(({ cells }) => cells[0] ?? '').filter((key) => summaryKey.test(key));
  if (2 * keys.length > lines.length) return false;
  const mayBeHeader = !first.cells.some((cell) => /\b\d+\b/.test(cell));
  return mayBeHeader || 2 * rest.filter(({ cells }) => cells.some(isFigure)).length > rest.length;
}

/** Classifies a record that fills more cells than any record above it. */
function judgeWider(candidate: Candidate, above: readonly CsvRecord[], isSpaced: boolean): Role {
  const { names, record, role, rows, width } = candidate;
  const several = above.filter((one) => filledWidthOf(one) > 1 && one.problem === undefined);
  const areLabels = several.every(({ cells }) => /:\s*$/.test(cells[0] ?? ''));
  // Title lines start with a label, so a number in the first cell indicates a table row.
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
      // The file may have a single column in which some cells happen to contain the delimiter, such
      // as "Doe, Jane" or "1,50". This record would then be a row rather than a header.
      const hasSpace = isSpaced || record.cells[1]?.startsWith(' ');
      const isName = above.length === 1 && /^\s*\S+( \S+)?\s*$/.test(above[0]?.cells[0] ?? '');
      const mayBeColumn = role === 'row' || hasSpace || isName || above.length > rows.length + 1;
      return mayBeColumn ? 'unknown' : 'header';
    }
    if (!isSetApart) return 'row';
    return hasRows || (!areLabels && several.length > rows.length + 1) ? 'unknown' : 'header';
  }

  // Spreadsheets pad title lines with empty cells to the width of the table, so tell titles from
  // rows by their content rather than their width.
  if (role === 'row' && several.length > 0) return 'row';
  const reachAbove = above.reduce((max, one) => Math.max(max, filledWidthOf(one)), 0);
  const areRowsWider =
    2 * rows.filter((row) => filledWidthOf(row) > reachAbove).length > rows.length;
  const followsGap = record.line > (above.at(-1)?.lastLine ?? 0) + 1;
  if (several.length === 0) {
    if (role === 'row' && !areRowsWider) return 'row';
    // The first line may be a real header that names only one column. Treat it as a title, and this
    // record as the header, only if this record follows a blank line or has text above numeric
    // columns.
    const isLone = above.length === 1 && (followsGap || filledWidthOf(record) > 2);
    return (isLone || areRowsWider) && (role === 'header' || followsGap) ? 'header' : 'unknown';
  }
  if (!hasRows) {
    const beginsWithTitle = above[0] !== several[0];
    if (areLabels || (followsGap && beginsWithTitle && several.length === 1)) return 'header';
    if (areRowsWider && names > (isSetApart ? 0 : 1)) return 'header';
  }
  // The record may also be an ordinary row that is wider only because it has a remark at the end.
  return followsGap || (areRowsWider && role === 'header') ? 'unknown' : 'row';
}

/**
 * Decides whether a record is the header or a row, when it fills no more cells than the lines above
 * it, which may be a title.
 */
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
  if (role !== 'header' || figures > 0 || !followsGap || filledWidthOf(record) < width)
    return 'row';
  // If an earlier header already has matching rows, this record is just another row or a footer.
  const hasRowsAbove = roleOf(above, header) === 'header';
  return hasRowsAbove ? 'row' : 'unknown';
}
