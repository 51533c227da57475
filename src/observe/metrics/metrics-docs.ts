import { metrics } from './metrics.ts';

/** Renders the metrics as a Markdown table for docs/reference/metrics.md. */
export function describeMetrics(): string {
  const rows = metrics.map(
    ({ name, type, help }) => `| \`${name}\` | ${type} | ${help.replaceAll('|', '\\|')} |`,
  );
  return ['| metric | type | meaning |', '|---|---|---|', ...rows].join('\n');
}
