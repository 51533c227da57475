/** The SQL functions that the default engine adds to stock SQLite (see src/sql/functions). */
export const addedFunctionNames: readonly string[] = [
  'libsql_vector_idx',
  'regexp',
  'sha256',
  'soundex',
  'stddev',
  'uuid4',
  'uuid7',
  'vector',
  'vector32',
  'vector_distance_cos',
  'vector_distance_l2',
  'vector_extract',
];

/** The table-valued functions that the default engine adds. */
export const addedTableFunctionNames: readonly string[] = ['generate_series', 'vector_top_k'];
