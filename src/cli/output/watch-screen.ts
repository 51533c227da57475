import { escaped } from '../../base/terminal-text.ts';
import { counted } from '../../base/trace.ts';
import type { FeedLine, FeedValue, JsonChange, LiveTable } from '../../client/internal.ts';
import { TablePrinter } from '../../formats/table-printer.ts';
import { localTimeOfDay } from '../../runtime/process/local-zone.ts';
import { dim, rowsTo, type Terminal } from './terminal.ts';

/** Longer values in the feed are truncated. */
const valueLength = 60;
/** The screen lines not available for rows: the table header, the footer and the cursor line. */
const otherLines = 5;

/**
 * Formats a feed entry for humans, with one line per change. An update shows only the columns that
 * changed.
 */
export function changeLines({ changes, time }: FeedLine, terminal: Terminal): string {
  const at = dim(terminal, clockOf(Date.parse(time)));
  const lineOf = (change: JsonChange) =>
    `${at}  ${change.op.padEnd(6)}  ${escaped(textOf(change))}\n`;
  return changes.map(lineOf).join('');
}

function textOf({ key, name, new: after, old: before, op, sql, table, type }: JsonChange): string {
  if (key === undefined) {
    return op === 'drop' || sql === undefined ? `${type} ${name}` : sql.replace(/\s+/g, ' ');
  }
  const others = Object.entries(after ?? before ?? {}).filter(
    ([column]) => !Object.hasOwn(key, column),
  );
  const shown = [...Object.entries(key), ...(op === 'update' ? [] : others)].map(
    ([column, value]) => `${column}=${valueText(value)}`,
  );
  for (const [column, value] of op === 'update' ? others : []) {
    const old = before?.[column] ?? null;
    const differs = JSON.stringify(old) !== JSON.stringify(value);
    if (differs) shown.push(`${column}: ${valueText(old)} -> ${valueText(value)}`);
  }
  return [table, ...shown].join('  ');
}

function valueText(value: FeedValue): string {
  if (value === null) return 'NULL';
  if (typeof value === 'number') return String(value);
  if (typeof value === 'object') {
    if ('integer' in value) return value.integer;
    const bytes = Buffer.from('base64' in value ? value.base64 : value.textBase64, 'base64');
    const hex = bytes.toString('hex', 0, valueLength / 2);
    const literal = `x'${hex}${2 * bytes.length > hex.length ? '…' : ''}'`;
    return 'base64' in value ? literal : `CAST(${literal} AS TEXT)`;
  }
  return JSON.stringify(value.length > valueLength ? `${value.slice(0, valueLength)}…` : value);
}

function clockOf(timeMs: number): string {
  return localTimeOfDay(timeMs).slice(0, 8);
}

/**
 * Redraws a query's result in place whenever it changes. The last result stays visible after the
 * program exits.
 */
export class ResultScreen {
  readonly #terminal: Terminal;
  #table: readonly string[] = [];
  #summary = '';
  #problem: string | undefined;
  #drawnLines = 0;

  constructor(terminal: Terminal) {
    this.#terminal = terminal;
  }

  async show({ columns, rows }: LiveTable): Promise<void> {
    const { rows: height } = this.#terminal.out as { rows?: number };
    const shown = rows.slice(0, Math.max(1, (height || 40) - otherLines));
    let text = '';
    const write = async (piece: string): Promise<void> => {
      text += piece;
    };
    const printer = new TablePrinter({ ...rowsTo(this.#terminal), write });
    await printer.begin(columns);
    for (const row of shown) await printer.row(row);
    await printer.end();
    this.#table = text.split('\n');
    const part = shown.length < rows.length ? `${shown.length} of ` : '';
    this.#summary = `${part}${counted(rows.length, 'row')} since ${clockOf(Date.now())}`;
    this.#draw();
  }

  /** Shows why the result may be stale. Pass undefined once it is current again. */
  note(problem: string | undefined): void {
    this.#problem = problem;
    if (this.#drawnLines > 0) this.#draw();
  }

  #draw(): void {
    const footer = `${this.#summary}; ${escaped(this.#problem ?? 'press Ctrl-C to stop')}`;
    const lines = [...this.#table, dim(this.#terminal, footer)];
    const up = this.#drawnLines === 0 ? '' : `\u001b[${this.#drawnLines}F`;
    this.#drawnLines = lines.length;
    // Disable wrapping, so that each line takes exactly one screen row.
    const text = lines.map((line) => `\u001b[K${line}\n`).join('');
    this.#terminal.out.write(`${up}\u001b[?7l${text}\u001b[?7h\u001b[J`);
  }
}
