// Random transactions that free, reuse, move and cut off pages. Each value consists of its row's id,
// which is never used again, so the bytes of a database show which deleted rows they still hold.

import type { Random } from '../../src/base/random.ts';

export const autoVacuumModes = ['NONE', 'FULL', 'INCREMENTAL'] as const;

const tables = ['a', 'b', 'c'];
const create = (table: string): string => `CREATE TABLE ${table} (id INTEGER PRIMARY KEY, v)`;

/** Returns the statements that set up a new database. */
export function setUpDeletions(mode: (typeof autoVacuumModes)[number]): string[] {
  return [`PRAGMA auto_vacuum=${mode}`, 'VACUUM', ...tables.map(create)];
}

/** Returns the ids of all rows, separated by commas. */
export const liveIdsQuery = `SELECT coalesce(group_concat(id), '')
  FROM (${tables.map((table) => `SELECT id FROM ${table}`).join(' UNION ALL ')})`;

/** Returns the ids of the deleted rows whose values occur in these bytes. */
export function deletedIn(bytes: Buffer, liveIds: string): string[] {
  const live = new Set(liveIds.split(',').map((id) => `<#${id}#>`));
  return [...new Set(bytes.toString('latin1').match(/<#\d{6}#>/g))].filter((id) => !live.has(id));
}

/** Yields transactions, each as a list of statements. */
export function* deletions(random: Random): Generator<string[], never> {
  let nextId = 100_000;
  const table = (): string => tables[random.int(0, tables.length - 1)] as string;
  /** Most values end early in an overflow page, whose other bytes SQLite does not overwrite. */
  const insert = (into: string, rows: number, isKept: boolean): string => {
    const repeats = [30, 480, 480, 900][random.int(0, 3)];
    nextId += rows;
    return `WITH RECURSIVE n(id) AS (VALUES (${nextId - rows}) UNION ALL SELECT id + 1 FROM n LIMIT ${rows})
      INSERT INTO ${into} SELECT id, replace(hex(zeroblob(${repeats} + id % 7)), '00',
        ${isKept ? "'<#' || id || '#>'" : "'taken back'"}) FROM n`;
  };
  const step = (isKept: boolean): string[] => {
    const name = table();
    const kinds = [
      () => [insert(name, random.int(1, 30), isKept)],
      () => [insert(name, random.int(1, 30), isKept)],
      // This can fill several trunk pages once it is deleted.
      () => [insert(name, random.int(200, 900), isKept)],
      () => [`DELETE FROM ${name} WHERE id % ${random.int(2, 40)} = 0`],
      () => [`DELETE FROM ${name}`],
      () => [`DROP TABLE ${name}`, create(name)],
      () => [`PRAGMA incremental_vacuum(${random.int(1, 300)})`],
    ];
    return kinds[random.int(0, kinds.length - 1)]?.() ?? [];
  };
  const steps = (isKept: boolean): string[] =>
    Array.from({ length: random.int(1, 3) }, () => step(isKept)).flat();
  for (;;) {
    const shape = random.int(0, 7);
    if (shape === 0) yield ['BEGIN', ...steps(false), 'ROLLBACK'];
    else if (shape === 1)
      yield [
        'BEGIN',
        ...steps(true),
        'SAVEPOINT s',
        ...steps(false),
        'ROLLBACK TO s',
        ...steps(true),
        'COMMIT',
      ];
    else if (shape < 5) yield ['BEGIN', ...steps(true), ...steps(true), 'COMMIT'];
    else yield step(true);
  }
}
