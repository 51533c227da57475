import { metrics } from './metrics.ts';

/** The metrics as a table in Markdown, for docs/monitoring.md. */
export function describeMetrics(): string {
  const rows = metrics.map(
    ({ name, type, help }) => `| \`${name}\` | ${type} | ${help.replaceAll('|', '\\|')} |`,
  );
  return ['| metric | type | meaning |', '|---|---|---|', ...rows].join('\n');
}
