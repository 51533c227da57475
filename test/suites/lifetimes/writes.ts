import { until } from '../../support/until.ts';
import type { Content, Lifetime } from './model.ts';
import { createTableSql, insertSql, isInBatch, selectContents } from './sql.ts';
import type { World } from './world.ts';

/** A commit that deleted a batch of rows, which a restore or an undo can bring back. */
export interface Deletion {
  readonly marker: string;
  readonly table: string;
  /** The content at `since`. */
  readonly before: Content;
  /** The times just before and after the commit. */
  readonly since: string;
  readonly until: string;
}

/** Each fills more than 200 pages: with rows that fit a page, or with overflow pages. */
const largeBatches = [
  { count: 900, rowBytes: 900 },
  { count: 110, rowBytes: 7000 },
];

/** Inserts a batch of rows, whose marker is a literal or a parameter. */
export async function insert(
  world: World,
  lifetime: Lifetime,
  table: string,
  { count, rowBytes } = { count: world.random.int(1, 5), rowBytes: world.pick([0, 50, 2000]) },
): Promise<string> {
  const marker = lifetime.mark('row');
  const withParameter = { sql: insertSql(table, marker, count, rowBytes, '?1'), args: [marker] };
  await world.sql(lifetime, world.pick([insertSql(table, marker, count, rowBytes), withParameter]));
  lifetime.content.rows.set(marker, table);
  return marker;
}

/** Returns a time that is later than every acknowledged write, and earlier than the next. */
export async function timeBetweenWrites(): Promise<string> {
  const time = Date.now() + 1;
  await until(
    () => Date.now() > time,
    () => 'the clock advances',
  );
  return new Date(time).toISOString();
}

/** Inserts a few rows into a table that every database has, and deletes them. */
export async function deleteFew(world: World, lifetime: Lifetime): Promise<Deletion> {
  const table = world.pick(lifetime.content.common);
  const marker = await insert(world, lifetime, table);
  const before = structuredClone(lifetime.content);
  const since = await timeBetweenWrites();
  await world.sql(lifetime, `DELETE FROM ${table} WHERE ${isInBatch(marker)}`);
  lifetime.content.rows.delete(marker);
  return { marker, table, before, since, until: await timeBetweenWrites() };
}

/** Fills hundreds of pages, and frees them in one transaction. */
export async function deleteMany(world: World, lifetime: Lifetime): Promise<void> {
  const { rows, table } = lifetime.content;
  const marker = await insert(world, lifetime, table, world.pick(largeBatches));
  const [sql, emptiesTable] = world.next('deletion', [
    [`DELETE FROM ${table} WHERE ${isInBatch(marker)}`, false],
    [`DELETE FROM ${table}`, true],
    [`DROP TABLE ${table}; ${createTableSql(table)}`, true],
    [`UPDATE ${table} SET value = NULL WHERE ${isInBatch(marker)}`, false],
    [`DELETE FROM ${table}; PRAGMA incremental_vacuum(50)`, true],
  ]);
  await world.sql(lifetime, sql);
  for (const [one, place] of rows) {
    if (one === marker || (emptiesTable && place === table)) rows.delete(one);
  }
}

/** Checks on every member that each acknowledged write is in the table that it named. */
export async function checkContent(world: World, lifetime: Lifetime): Promise<void> {
  const { autoVacuum, rows } = lifetime.content;
  const expected = [...rows].map(([marker, table]) => `${table},${marker}`).sort();
  for (const node of world.site.cluster.nodes) {
    const found = JSON.parse(await world.sql(lifetime, selectContents, node))
      .map((row: object) => Object.values(row).join())
      .sort();
    if (found.join() === expected.join()) continue;
    const detail = `${lifetime} has ${found.join(' ')} instead of ${expected.join(' ')}`;
    world.find('an acknowledged write is not in its table', `member ${node.id}`, detail);
  }
  // SQLite reports the mode as of the connection's last read.
  const script = `${selectContents}; PRAGMA auto_vacuum`;
  const [, [{ auto_vacuum: mode }]] = JSON.parse(await world.sql(lifetime, script));
  if (mode !== autoVacuum)
    throw new Error(`${lifetime} has auto_vacuum ${mode}, not ${autoVacuum}`);
}
