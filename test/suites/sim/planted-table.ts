import type { PlantedBug } from './planted-bug.ts';

/**
 * Renders the table of planted bugs for test/suites/sim/README.md.
 * @param found the bugs that were found within `limit` seeds
 */
export function plantedTable(
  bugs: Readonly<Record<string, PlantedBug>>,
  found: ReadonlyMap<string, { readonly seed: number }>,
  limit: number,
): string {
  const rows = Object.entries(bugs).map(([name, { file, why, world = 'registers' }]) => {
    const seeds = found.get(name)?.seed ?? `not in ${limit}`;
    return `| ${name} | \`${file.replace(/^src\//, '')}\` | ${why} | ${world} | ${seeds} |`;
  });
  return [
    '| bug | planted in | what goes wrong | world | seeds |',
    '|---|---|---|---|---:|',
    ...rows,
  ].join('\n');
}
