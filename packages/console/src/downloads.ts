import { CsvPrinter } from '../../../src/formats/csv-printer.ts';
import { ObjectsPrinter } from '../../../src/formats/json-printers.ts';
import type { Text } from '../../../src/formats/long-text.ts';
import type { Value } from '../../../src/protocol/values.ts';
import type { Cell, Result } from './sql.ts';

/** A kind of file that a result can be saved as. */
export interface Download {
  readonly title: string;
  readonly ending: string;
  /** What the user should know about the file. Commands are between backticks. */
  readonly note: string;
  readonly make: (result: Result) => Promise<Blob>;
}

/** The flags that fully describe a CSV download, so that the import detects nothing. */
const csvFlags = `--delimiter , --quote '"' --quoted-text --skip 0 --header --decimal . --thousands none --null ''`;

export const downloads: readonly Download[] = [
  {
    title: 'Spreadsheet (XLSX)',
    ending: '.xlsx',
    note: 'Text stays text. So do integers of more than 15 digits, which a spreadsheet would round.',
    make: async (result) => {
      const { xlsxOf } = await import('./xlsx.ts').catch(() => Promise.reject(notLoaded()));
      return xlsxOf(result);
    },
  },
  {
    title: 'CSV for programs',
    ending: '.csv',
    note: `A spreadsheet would alter these values, and run any formulas. To read them back, run \`dqlited import DATABASE FILE --table TABLE ${csvFlags}\`.`,
    make: (result) => printed(QuotingPrinter, result),
  },
  {
    title: 'JSON',
    ending: '.json',
    note: 'To read it back, run `dqlited import DATABASE FILE --table TABLE`. If it has blobs, first create the table with its BLOB columns, and add `--blobs base64`.',
    make: (result) => printed(ObjectsPrinter, result),
  },
];

/**
 * Makes the browser save the rows as a file.
 * @throws Error, with a message for the user
 */
export async function download(
  { ending, make }: Download,
  name: string,
  result: Result,
): Promise<void> {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(await make(result));
  link.download = name + ending;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 10_000);
}

function notLoaded(): Error {
  return new Error(
    'The code for this format could not be loaded from the server. Reload the page.',
  );
}

/** Also quotes text that would be read as a number or a blob, for `--quoted-text`. */
class QuotingPrinter extends CsvPrinter {
  protected override field(value: Value): Text {
    if (value.type === 'blob') return `x'${hexOf(value.value)}'`;
    if (value.type !== 'text') return super.field(value);
    const text = value.value;
    const isNumber = !Number.isNaN(Number(text.replace('−', '-')));
    return isNumber || /^(-?Inf|x'[\da-f]*'|\\x[\da-f]*)$/i.test(text)
      ? `"${text}"`
      : super.field(value);
  }
}

function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

/** Prints a result with the server's own code. */
async function printed(
  Printer: typeof CsvPrinter | typeof ObjectsPrinter,
  { cols, rows }: Result,
): Promise<Blob> {
  const pieces: string[] = [];
  const write = async (piece: string): Promise<void> => void pieces.push(piece);
  const printer = new Printer({ write, isTerminal: false, dim: String });
  await printer.begin(cols.map((column) => column.name ?? ''));
  for (const row of rows)
    await printer.row(row.map((cell) => printable(cell, Printer === ObjectsPrinter)));
  await printer.end();
  return new Blob(pieces);
}

function printable(cell: Cell, isJson: boolean): Value {
  if (cell.type === 'integer') return { type: 'integer', value: BigInt(cell.value) };
  if (cell.type !== 'blob') return cell as Value;
  // The printers would encode a blob with Node.js's Buffer. The protocol's base64 has no padding.
  const bytes = atob(cell.base64);
  if (isJson) return { type: 'text', value: btoa(bytes) };
  return { type: 'blob', value: Uint8Array.from(bytes, (byte) => byte.charCodeAt(0)) };
}
