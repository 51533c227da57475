import writeXlsxFile, { type Cell as SheetCell } from 'write-excel-file/universal';
import { number } from './format.ts';
import { type Cell, type Result, textOf } from './sql.ts';

/** What a spreadsheet can hold. It takes a file that exceeds these limits for a damaged one. */
const maxRows = 1_048_576;
const maxTextLength = 32_767;
/** A spreadsheet keeps 15 digits of a number, so longer integers are stored as text. */
const maxDigits = 15;
/** The width of a column, in characters, follows this many rows, up to `maxWidth`. */
const measuredRows = 100;
const maxWidth = 60;

/**
 * Returns a workbook in which text is never taken for a formula, a number or a date.
 * @throws Error if the result does not fit into a sheet
 */
export function xlsxOf({ cols, rows }: Result): Promise<Blob> {
  if (rows.length >= maxRows) throw tooLarge(`${number(maxRows)} rows`);
  const names = cols.map(({ name }) => name ?? '');
  const header = names.map((name) => ({ ...textCell(name), fontWeight: 'bold' as const }));
  const measured = [names, ...rows.slice(0, measuredRows).map((row) => row.map(textOf))];
  const columns = names.map((_, at) => ({
    width: Math.min(maxWidth, 2 + Math.max(8, ...measured.map((row) => row[at]?.length ?? 0))),
  }));
  const sheet = [header, ...rows.map((row) => row.map(sheetCell))];
  return writeXlsxFile(sheet, { columns, stickyRowsCount: 1 }).toBlob();
}

function sheetCell(cell: Cell): SheetCell {
  if (cell.type === 'null') return null;
  if (cell.type === 'float' && Number.isFinite(cell.value)) return cell.value;
  if (cell.type === 'integer' && cell.value.replace('-', '').length <= maxDigits)
    return { value: Number(cell.value), format: '0' };
  return textCell(textOf(cell));
}

function textCell(text: string) {
  if (text.length > maxTextLength) throw tooLarge(`${number(maxTextLength)} characters in a cell`);
  // XLSX writes what XML cannot carry as _xHHHH_, and so must escape text that already looks like it.
  const escaped = text.replace(
    /(?![\t\n])[\p{Cc}\ufffd-\uffff]|_(?=x[\dA-Fa-f]{4}_)/gu,
    (character) => `_x${character.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}_`,
  );
  // The library takes empty text for a missing value, and uses any other as a property name. A NUL,
  // which it does not write, keeps the text distinct from both.
  const isMistaken = escaped === '' || escaped in Object.prototype;
  return { value: isMistaken ? `${escaped}\0` : escaped, format: '@' };
}

function tooLarge(limit: string): Error {
  return new Error(`A spreadsheet holds at most ${limit}. Download CSV or JSON instead.`);
}
