import { escaped } from '../../base/terminal-text.ts';
import { textWidth } from '../../formats/text-width.ts';

/**
 * Renders a table with aligned columns and a trailing newline. Control characters in the cells are
 * escaped.
 */
export function textTable(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const all = [header, ...rows.map((row) => row.map(escaped))];
  const widths = header.map((_, i) =>
    all.reduce((max, row) => Math.max(max, textWidth(row[i] ?? '')), 0),
  );
  const lines = all.map((row) =>
    row
      .map((cell, i) => cell + ' '.repeat((widths[i] ?? 0) - textWidth(cell)))
      .join('  ')
      .trimEnd(),
  );
  return `${lines.join('\n')}\n`;
}

/**
 * Renders a `name   value` line for each field that has a value. The values are aligned, and their control characters are escaped.
 */
export function fieldList(fields: readonly (readonly [string, string | undefined])[]): string {
  const shown = fields.filter(([, value]) => value !== undefined);
  const width = Math.max(...shown.map(([name]) => name.length));
  return shown.map(([name, value]) => `${name.padEnd(width)}  ${escaped(value ?? '')}\n`).join('');
}
