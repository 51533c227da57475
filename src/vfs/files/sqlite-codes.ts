import { conflictCode } from '../../base/error-table.ts';

// The constants of SQLite's C API that the VFS uses (https://www.sqlite.org/rescode.html).

/** Result codes and extended result codes. */
export const resultCode = {
  ok: 0,
  error: 1,
  busy: 5,
  noMemory: 7,
  readOnly: 8,
  interrupt: 9,
  notFound: 12,
  full: 13,
  cannotOpen: 14,
  tooBig: 18,
  range: 25,
  row: 100,
  done: 101,
  ioErrorRead: 266,
  busySnapshot: conflictCode,
  shortRead: 522,
  ioErrorWrite: 778,
  /** dqlite's own extended result code for "not leader", equal to SQLITE_IOERR | (40 << 8). */
  notLeader: 10250,
  /** dqlite's own extended result code for "leadership lost", equal to SQLITE_IOERR | (41 << 8). */
  leadershipLost: 10506,
} as const;

/** The lock levels of a database file, in the order that a transaction acquires them. */
export const lockLevel = { none: 0, shared: 1, reserved: 2, pending: 3, exclusive: 4 } as const;

/** Flags that SQLite passes to xOpen. */
export const openFlag = {
  readWrite: 0x2,
  create: 0x4,
  mainDatabase: 0x100,
  mainJournal: 0x800,
} as const;

/** Opcodes for xFileControl. */
export const fileControl = {
  pragma: 14,
  commitPhaseTwo: 22,
  beginAtomic: 31,
  rollbackAtomic: 33,
} as const;

/** The xDeviceCharacteristics flag for a file system that can write several pages atomically. */
export const batchAtomic = 0x4000;

/** SQLITE_IOCAP_SAFE_APPEND: a file never grows before the appended data is in it. */
export const safeAppend = 0x200;
