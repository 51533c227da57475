/** Pragmas whose argument is written into the database that they name. */
export const storedPragmas: ReadonlySet<string> = new Set([
  'application_id',
  'schema_version',
  'user_version',
]);

/** The pragmas whose rows SQLite takes from its cached schema while it compiles them. */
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

/** Pragmas whose argument names a table or concerns the database, and so changes nothing about the connection. */
export const databasePragmas: ReadonlySet<string> = new Set([
  ...storedPragmas,
  ...schemaPragmas,
  ...integrityPragmas,
  'incremental_vacuum',
  'optimize',
  'wal_checkpoint',
]);
