import { assert } from '../../base/assert.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { SqliteBuild } from './build.ts';

// The fields of SQLite's C structures, one per 32-bit word: https://www.sqlite.org/c3ref/vfs.html
// and io_methods.html.

const ioMethodsWords = [
  'iVersion',
  'xClose',
  'xRead',
  'xWrite',
  'xTruncate',
  'xSync',
  'xFileSize',
  'xLock',
  'xUnlock',
  'xCheckReservedLock',
  'xFileControl',
  'xSectorSize',
  'xDeviceCharacteristics',
] as const;

const vfsWords = [
  'iVersion',
  'szOsFile',
  'mxPathname',
  'pNext',
  'zName',
  'pAppData',
  'xOpen',
  'xDelete',
  'xAccess',
  'xFullPathname',
  'xDlOpen',
  'xDlError',
  'xDlSym',
  'xDlClose',
  'xRandomness',
  'xSleep',
  'xCurrentTime',
  'xGetLastError',
  'xCurrentTimeInt64',
] as const;

type Words = Readonly<Record<string, number>>;

/** The size of version 1 of `sqlite3_io_methods`. */
export const ioMethodsBytes = 4 * ioMethodsWords.length;

/**
 * The maximum length of a file name in bytes. SQLite appends up to 8 bytes to a database's name to
 * form its journal names.
 */
const maxNameBytes = 512;

/**
 * Registers the callbacks in `pointers` as SQLite's only VFS. The build's other VFSes are
 * unregistered so that no client can use them.
 */
export function registerVfs(build: SqliteBuild, pointers: Words, ioMethods: number): void {
  const { api, memory } = build;
  fill(build, ioMethods, ioMethodsWords, { ...pointers, iVersion: 1 });
  const vfs = memory.allocate(4 * vfsWords.length);
  fill(build, vfs, vfsWords, {
    ...pointers,
    iVersion: 2,
    // A `sqlite3_file` holds only the pointer to its methods. `Vfs` keeps everything else.
    szOsFile: 8,
    mxPathname: maxNameBytes,
    zName: memory.permanentCString('pages'),
  });
  let other = api.sqlite3_vfs_find(0);
  while (other !== 0) {
    api.sqlite3_vfs_unregister(other);
    other = api.sqlite3_vfs_find(0);
  }
  const code = api.sqlite3_vfs_register(vfs, 1);
  assert(code === resultCode.ok, 'SQLite takes the file system');
}

function fill(build: SqliteBuild, struct: number, words: readonly string[], values: Words): void {
  for (const [i, word] of words.entries()) {
    build.memory.writeInt32(struct + 4 * i, values[word] ?? 0);
  }
}
