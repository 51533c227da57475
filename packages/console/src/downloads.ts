import { CsvPrinter, SpreadsheetPrinter } from '../../../src/formats/csv-printer.ts';
import { ObjectsPrinter } from '../../../src/formats/json-printers.ts';
import type { Value } from '../../../src/protocol/values.ts';
import { type Cell, type Result, textOf } from './sql.ts';

/** The files that a result can be saved as. They are printed by the server's own code. */
export const downloads = [
  { title: 'CSV', ending: '.csv', Printer: CsvPrinter },
  { title: 'Spreadsheet', ending: '.spreadsheet.csv', Printer: SpreadsheetPrinter },
  { title: 'JSON', ending: '.json', Printer: ObjectsPrinter },
] as const;

/** Makes the browser save the rows as a file. */
export async function download(
  { ending, Printer }: (typeof downloads)[number],
  name: string,
  { cols, rows }: Result,
): Promise<void> {
  const pieces: string[] = [];
  const write = async (piece: string): Promise<void> => void pieces.push(piece);
  const printer = new Printer({ write, isTerminal: false, dim: String });
  await printer.begin(cols.map((column) => column.name ?? ''));
  for (const row of rows) await printer.row(row.map((cell) => printable(cell, ending === '.json')));
  await printer.end();
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob(pieces));
  link.download = name + ending;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 10_000);
}

function printable(cell: Cell, isJson: boolean): Value {
  if (cell.type === 'integer') return { type: 'integer', value: BigInt(cell.value) };
  if (cell.type !== 'blob') return cell as Value;
  // The printers would encode a blob with Node.js's Buffer. The protocol's base64 has no padding.
  return { type: 'text', value: isJson ? btoa(atob(cell.base64)) : textOf(cell) };
}
