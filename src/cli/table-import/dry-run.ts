import { escapedLines } from '../../base/terminal-text.ts';
import { counted } from '../../base/trace.ts';
import { TablePrinter } from '../../formats/table-printer.ts';
import { print, rowsTo, type Terminal } from '../output/terminal.ts';
import type { ExistingTable } from './existing-table.ts';
import type { FileTable, Row } from './table.ts';

const shownRows = 10;

/**
 * Reads a whole file as an import would, and prints what would be loaded.
 * @param onRead called before anything is printed, to remove the progress bar
 */
export async function showDryRun(
  terminal: Terminal,
  table: FileTable,
  { existing, name }: { readonly name: string; readonly existing: ExistingTable | undefined },
  findings: string,
  onRead: () => void,
): Promise<void> {
  const first: Row[] = [];
  let count = 0;
  for await (const { rows } of table.chunks()) {
    first.push(...rows.slice(0, shownRows - first.length));
    count += rows.length;
  }
  onRead();
  const tell = (...lines: string[]): Promise<void> =>
    print(terminal, `${escapedLines(lines.join('\n'))}\n`);
  const columns = table.columns.map((column) =>
    `${column.name} ${existing?.find(column.name)?.declared ?? column.type}`.trimEnd(),
  );
  await tell(findings, `would ${existing ? 'add to' : 'create'} ${name} (${columns.join(', ')})`);
  const printer = new TablePrinter(rowsTo(terminal));
  await printer.begin(table.columns.map((column) => column.name));
  for (const row of first)
    await printer.row(table.columns.map((_, i) => row[i] ?? { type: 'null' }));
  await printer.end();
  await tell(
    ...table.report(),
    `would load ${counted(count, 'row')} into ${name}; nothing was loaded`,
  );
}
