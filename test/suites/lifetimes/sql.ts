import { markerLength, partsOf } from './markers.ts';
import type { Content } from './model.ts';

/** The text is the same for every database, so that it hits any cache whose key is only a name. */
export const selectContents = 'SELECT * FROM contents';

const idsPerBatch = 1000;

/** Returns the statements that give an empty database this content. */
export function schemaSql({ autoVacuum, column, common, rows, table }: Content): string {
  const tables = [...common, table];
  const selects = tables.map(
    (one) => `SELECT '${one}', substr(value, 1, ${markerLength}) FROM ${one} WHERE value NOT NULL`,
  );
  return [
    `PRAGMA auto_vacuum = ${autoVacuum}`,
    'VACUUM',
    ...tables.map(createTableSql),
    `CREATE VIEW contents (place, ${column}) AS ${selects.join(' UNION ')}`,
    ...[...rows].map(([marker, place]) => insertSql(place, marker, 3)),
  ].join(';\n');
}

export function createTableSql(table: string): string {
  return `CREATE TABLE ${table} (id INTEGER PRIMARY KEY, value)`;
}

/**
 * Returns an INSERT of a batch of rows that begin and end with the marker.
 * @param value the marker as an SQL expression
 */
export function insertSql(
  table: string,
  marker: string,
  count: number,
  rowBytes = 0,
  value = `'${marker}'`,
): string {
  const first = partsOf(marker).serial * idsPerBatch;
  const text = `${value} || format('%*s', ${rowBytes}, '') || ${value}`;
  return `INSERT INTO ${table} SELECT value, ${text} FROM generate_series(${first}, ${first + count - 1})`;
}

/** Returns a condition that selects a batch without naming its marker. */
export function isInBatch(marker: string): string {
  const first = partsOf(marker).serial * idsPerBatch;
  return `id BETWEEN ${first} AND ${first + idsPerBatch - 1}`;
}
