/** The names of SQLite's primary result codes, starting at 1, without the SQLITE_ prefix. */
const baseNames = [
  'ERROR',
  'INTERNAL',
  'PERM',
  'ABORT',
  'BUSY',
  'LOCKED',
  'NOMEM',
  'READONLY',
  'INTERRUPT',
  'IOERR',
  'CORRUPT',
  'NOTFOUND',
  'FULL',
  'CANTOPEN',
  'PROTOCOL',
  'EMPTY',
  'SCHEMA',
  'TOOBIG',
  'CONSTRAINT',
  'MISMATCH',
  'MISUSE',
  'NOLFS',
  'AUTH',
  'FORMAT',
  'RANGE',
  'NOTADB',
];

/**
 * The name suffixes of the extended result codes that statements can produce, by primary code. An
 * extended code is `primary + 256 * n`, and its suffix is at index `n - 1`.
 */
const extensions: { readonly [base: string]: readonly string[] } = {
  ERROR: ['MISSING_COLLSEQ', 'RETRY', 'SNAPSHOT'],
  ABORT: ['', 'ROLLBACK'],
  BUSY: ['RECOVERY', 'SNAPSHOT', 'TIMEOUT'],
  CONSTRAINT: [
    'CHECK',
    'COMMITHOOK',
    'FOREIGNKEY',
    'FUNCTION',
    'NOTNULL',
    'PRIMARYKEY',
    'TRIGGER',
    'UNIQUE',
    'VTAB',
    'ROWID',
    'PINNED',
    'DATATYPE',
  ],
};

/** Returns the name of the primary result code, such as SQLITE_CONSTRAINT for 2067. */
export function baseCode(code: number): string {
  return `SQLITE_${baseNames[(code & 0xff) - 1] ?? 'ERROR'}`;
}

/** Returns the name of the extended result code, such as SQLITE_CONSTRAINT_UNIQUE for 2067. */
export function extendedCode(code: number): string {
  const base = baseCode(code);
  // dqlite's own codes, such as 1005, have no SQLite name and therefore no suffix.
  const extension = extensions[baseNames[(code & 0xff) - 1] ?? '']?.[(code >> 8) - 1];
  return extension ? `${base}_${extension}` : base;
}
