import { distinctNames } from '../../../src/formats/distinct-names.ts';
import { byteOrderMark, looksLikeFormula } from '../../../src/formats/spreadsheet.ts';
import { type Cell, type Result, textOf } from './sql.ts';

/**
 * Exports rows as CSV that is safe to open in a spreadsheet. Strings are never interpreted as
 * formulas, and numbers remain numbers.
 */
export function csvOf({ cols }: Result, rows: Result['rows']): string {
  const header = cols.map(({ name }) => textField(name ?? ''));
  const lines = [header, ...rows.map((row) => row.map(field))];
  return byteOrderMark + lines.map((line) => `${line.join(',')}\r\n`).join('');
}

function field(cell: Cell): string {
  if (cell.type === 'null') return '';
  const text = textOf(cell);
  return cell.type !== 'text' && Number.isFinite(Number(text)) ? text : textField(text);
}

/**
 * Quotes a string if necessary. In many locales, spreadsheets also treat semicolons and tabs as
 * delimiters.
 */
function textField(text: string): string {
  const prefix = looksLikeFormula(text) ? "'" : '';
  const isPlain = prefix === '' && text !== '' && !/[",;\t\r\n]/.test(text);
  return isPlain ? text : `"${prefix}${text.replaceAll('"', '""')}"`;
}

/**
 * Exports rows as JSON, with strings for integers that a double cannot represent. The objects are
 * serialized by hand, because JavaScript would move integer-like keys to the front.
 */
export function jsonOf({ cols }: Result, rows: Result['rows']): string {
  const names = distinctNames(cols.map(({ name }, i) => name ?? `column ${i + 1}`));
  const objects = rows.map((row) => {
    const members = row.map(
      (cell, i) => `    ${JSON.stringify(names[i])}: ${JSON.stringify(plain(cell))}`,
    );
    return `  {\n${members.join(',\n')}\n  }`;
  });
  return rows.length === 0 ? '[]\n' : `[\n${objects.join(',\n')}\n]\n`;
}

function plain(cell: Cell): unknown {
  if (cell.type === 'null') return null;
  if (cell.type !== 'integer') return cell.type === 'blob' ? cell.base64 : cell.value;
  return Number.isSafeInteger(Number(cell.value)) ? Number(cell.value) : cell.value;
}
