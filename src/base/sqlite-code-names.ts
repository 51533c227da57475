/** The names of SQLite's result codes, from 1 on, without SQLITE_. */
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

/** What follows the name in extended codes that statements can cause. Their second byte counts from 1 on. */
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

/** The name of a result code without its extension: SQLITE_CONSTRAINT for 2067. */
export function baseCode(code: number): string {
  return `SQLITE_${baseNames[(code & 0xff) - 1] ?? 'ERROR'}`;
}

/** The name of an extended result code: SQLITE_CONSTRAINT_UNIQUE for 2067. */
export function extendedCode(code: number): string {
  const base = baseCode(code);
  // The codes of dqlite itself, such as 1005, have no name of SQLite's, and so no extension.
  const extension = extensions[baseNames[(code & 0xff) - 1] ?? '']?.[(code >> 8) - 1];
  return extension ? `${base}_${extension}` : base;
}
