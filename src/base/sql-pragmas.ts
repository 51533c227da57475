/** Pragmas whose argument is written into the database that they name. */
export const storedPragmas: ReadonlySet<string> = new Set([
  'application_id',
  'schema_version',
  'user_version',
]);

/** Pragmas whose argument names a table or concerns the database, and so changes nothing about the connection. */
export const databasePragmas: ReadonlySet<string> = new Set([
  ...storedPragmas,
  'foreign_key_check',
  'foreign_key_list',
  'incremental_vacuum',
  'index_info',
  'index_list',
  'index_xinfo',
  'integrity_check',
  'optimize',
  'quick_check',
  'table_info',
  'table_list',
  'table_xinfo',
  'wal_checkpoint',
]);
