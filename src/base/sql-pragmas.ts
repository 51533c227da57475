/** The pragmas that store their argument in the database. */
export const storedPragmas: ReadonlySet<string> = new Set([
  'application_id',
  'schema_version',
  'user_version',
]);

/** The pragmas whose results SQLite computes from its cached schema at prepare time. */
export const schemaPragmas: ReadonlySet<string> = new Set([
  'foreign_key_check',
  'foreign_key_list',
  'index_info',
  'index_list',
  'index_xinfo',
  'table_info',
  'table_list',
  'table_xinfo',
]);

export const integrityPragmas: ReadonlySet<string> = new Set(['integrity_check', 'quick_check']);

/**
 * The pragmas that do not change the state of the connection, even when given an argument. Their
 * argument either names a table or affects the database itself.
 */
export const databasePragmas: ReadonlySet<string> = new Set([
  ...storedPragmas,
  ...schemaPragmas,
  ...integrityPragmas,
  'incremental_vacuum',
  'optimize',
  'wal_checkpoint',
]);
