import type { PlantedBug } from './planted-bug.ts';

/** The table of planted bugs for test/sim/README.md. @param found the bugs that were found within `limit` seeds */
export function plantedTable(
  bugs: Readonly<Record<string, PlantedBug>>,
  found: ReadonlyMap<string, { readonly seeds: number }>,
  limit: number,
): string {
  const rows = Object.entries(bugs).map(([name, { file, why }]) => {
    const seeds = found.get(name)?.seeds ?? `not in ${limit}`;
    return `| ${name} | \`${file.replace(/^src\//, '')}\` | ${why} | ${seeds} |`;
  });
  return ['| bug | planted in | what goes wrong | seeds |', '|---|---|---|---:|', ...rows].join(
    '\n',
  );
}
