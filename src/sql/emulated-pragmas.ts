import { isSameName } from '../base/sql-kinds.ts';
import { isOn, pragmaTraits } from '../base/sql-pragmas.ts';
import { pageBytes } from '../protocol/commands.ts';
import type { MainFile } from '../vfs/files/main-file.ts';
import type { PragmaCall } from './authorizer.ts';
import type { CoreConnection } from './engines/core.ts';
import { ownRows, sqlError } from './own-sql.ts';

export type PragmaValue = number | string;

/** The database that a pragma applies to. `file` and `memory` are the kinds of attached ones. */
interface Target {
  readonly connection: CoreConnection;
  readonly schema: string;
  readonly kind: 'main' | 'temp' | 'file' | 'memory';
}

/** Describes how the server emulates a pragma. */
interface Emulation {
  /** The names of the result columns. Defaults to the name of the pragma. */
  readonly columns?: readonly string[];
  /** Returns the result row, given the last argument that the pragma has accepted. */
  row(argument: string | undefined, target: Target): PragmaValue[];
  /** Returns false if the argument changes nothing. */
  accepts(argument: string, target: Target): boolean;
}

const offWords = ['off', 'no', 'false'];
const always = (): boolean => true;
const never = (): boolean => false;

/** The journal modes that each kind of database can have, starting with the default. */
const fileModes = ['delete', 'persist', 'off', 'truncate', 'memory'] as const;
const journalModes = {
  main: ['wal'],
  temp: fileModes,
  file: fileModes,
  memory: ['memory', 'off'],
} as const;

/** The memory that native SQLite counts for a cached page. */
const cachedPageBytes = pageBytes + 136;

/**
 * Pragmas that the server emulates instead of passing them to SQLite.
 *
 * SQLite runs with unusual settings here: a rollback journal, a small page cache (all pages are in
 * memory anyway), and limited space for temporary files. Clients are shown the settings of a
 * typical WAL-mode connection instead. A new value is remembered, but only `busy_timeout` has an
 * effect, because the server is responsible for durability, locking and memory.
 */
export const emulatedPragmas: Readonly<Record<string, Emulation>> = {
  busy_timeout: {
    columns: ['timeout'],
    row: (ms = '0') => [Math.max(0, integer(ms))],
    accepts: (ms) => int32(ms) !== undefined,
  },
  cache_size: {
    row: (size, { kind }) => [integer(size ?? (kind === 'temp' ? '0' : '-2000'))],
    accepts: always,
  },
  cache_spill: { row: (size = 'on', target) => [spillPages(size, target)], accepts: always },
  data_version: { row: (_, target) => [dataVersion(target)], accepts: never },
  // SQLite omits this pragma when it is built without UTF-16 support.
  encoding: { row: () => ['UTF-8'], accepts: never },
  journal_mode: {
    row: (mode = '', target) => [journalMode(mode, target) ?? ''],
    accepts: (mode, target) => target.kind !== 'main' && journalMode(mode, target) !== undefined,
  },
  locking_mode: {
    row: (_, { kind }) => [kind === 'main' ? 'normal' : 'exclusive'],
    accepts: never,
  },
  page_size: { row: () => [pageBytes], accepts: never },
  read_uncommitted: { row: (flag = '0') => [isOn(flag) ? 1 : 0], accepts: always },
  soft_heap_limit: {
    row: (bytes = '0') => [Number(bytes)],
    accepts: (bytes) => /^(\d{1,15}|0x[\da-f]{1,13})$/.test(bytes),
  },
  synchronous: {
    row: (level, { kind }) => [
      safetyLevel(level ?? (kind === 'main' || kind === 'temp' ? 'off' : 'full')),
    ],
    accepts: (_, { kind }) => kind !== 'temp',
  },
  temp_store: { row: (store = '0') => [temporaryStore(store)], accepts: always },
  wal_autocheckpoint: { row: (pages = '1000') => [Math.max(0, integer(pages))], accepts: always },
  wal_checkpoint: {
    columns: ['busy', 'log', 'checkpointed'],
    // The main database has an empty write-ahead log, and the others have none.
    row: (_, { kind }) => (kind === 'main' ? [0, 0, 0] : [0, -1, -1]),
    accepts: never,
  },
};

/** A compiled pragma that the server emulates. */
export interface EmulatedPragma {
  /** Empty if the pragma returns no row. */
  readonly columns: readonly string[];
  /** These fields have the same meaning as in `Statement`. */
  readonly confirms: boolean;
  readonly repeats: boolean;
  /**
   * Applies the argument, if there is one, and returns the row.
   * @throws DqliteError
   */
  run(): readonly PragmaValue[];
}

/**
 * Compiles a pragma, which applies its argument as in SQLite. Returns undefined to let SQLite handle
 * the pragma. The authorizer calls this, so it neither throws nor runs SQL.
 */
export function emulatePragma(
  connection: CoreConnection,
  call: PragmaCall,
): EmulatedPragma | undefined {
  const { argument, name, schema = 'main' } = call;
  const emulation = Object.hasOwn(emulatedPragmas, name) ? emulatedPragmas[name] : undefined;
  if (emulation === undefined) return undefined;
  const { confirms, perDatabase } = pragmaTraits(name);
  const { schemas, uses } = connection;
  const apply = (): void => {
    if (argument === undefined) return;
    const isForAll = perDatabase === 'allByDefault' && call.schema === undefined;
    for (const one of isForAll ? ['main', ...schemas.temporaryNames] : [schema]) {
      if (emulation.accepts(argument, targetOf(connection, one))) uses.set(name, argument, one);
    }
  };
  apply();
  return {
    columns: argument === undefined || confirms ? (emulation.columns ?? [name]) : [],
    confirms: argument !== undefined || name === 'wal_checkpoint',
    repeats: false,
    run() {
      if (schemaNamed(connection, schema) === undefined)
        throw sqlError(`unknown database ${schema}`);
      apply();
      return emulatedRow(connection, name, schema);
    },
  };
}

/** Returns the current result of an emulated pragma, or no values for any other. */
export function emulatedRow(
  connection: CoreConnection,
  name: string,
  schema = 'main',
): PragmaValue[] {
  const argument = connection.uses.settings.argument(name, schema);
  const emulation = Object.hasOwn(emulatedPragmas, name) ? emulatedPragmas[name] : undefined;
  return emulation?.row(argument, targetOf(connection, schema)) ?? [];
}

/** Returns a database's name as the connection spells it, or undefined if there is none. */
export function schemaNamed({ schemas }: CoreConnection, name: string): string | undefined {
  return ['main', 'temp', ...schemas.temporaryNames].find((one) => isSameName(one, name));
}

/**
 * Compiles `PRAGMA delete_database`, which marks the transaction so that committing it deletes the
 * database. As in C dqlite, the mark is ignored if the transaction writes anything afterwards.
 * Returns the error message if the pragma is refused.
 */
export function markForDeletion({ transaction }: MainFile): EmulatedPragma | string {
  if (transaction === undefined) {
    return 'PRAGMA delete_database must be run in a write transaction. Use BEGIN IMMEDIATE to start one.';
  }
  if (transaction.changedPages > 0) {
    return 'PRAGMA delete_database must be the only statement run in the transaction.';
  }
  transaction.deletion = true;
  return { columns: [], confirms: true, repeats: true, run: () => [] };
}

function targetOf(connection: CoreConnection, schema: string): Target {
  if (schema === 'main' || schema === 'temp') return { connection, schema, kind: schema };
  return { connection, schema, kind: connection.attachments.isMemory(schema) ? 'memory' : 'file' };
}

/** SQLite's own counter would take a session's commits on SQL threads for those of others. */
function dataVersion({ connection, kind }: Target): number {
  if (kind !== 'main') return 1;
  // This is the first value in WAL mode.
  let version = 2;
  ownRows(connection, 'PRAGMA main.data_version', [], () => {
    version += (connection.version?.number ?? 0) - connection.session.dataVersionBase;
  });
  return version;
}

function journalMode(prefix: string, { kind }: Target): string | undefined {
  return journalModes[kind].find((mode) => mode.startsWith(prefix));
}

function spillPages(argument: string, { connection, schema }: Target): number {
  if (int32(argument) === 0 || offWords.includes(argument)) return 0;
  const sizes = [argument, connection.uses.settings.argument('cache_size', schema) ?? '-2000'];
  // A negative size is in KiB.
  const pagesOf = (size: number): number =>
    size < 0 ? Math.floor((-1024 * size) / cachedPageBytes) : size;
  return Math.max(1, ...sizes.map(integer).map(pagesOf));
}

function integer(argument: string): number {
  return int32(argument) ?? 0;
}

/** Parses the 32-bit integer at the start of an argument, if there is one. */
function int32(argument: string): number | undefined {
  const value = Number(/^(?:0x[\da-f]+|[-+]?\d+)/.exec(argument)?.[0]);
  return (value | 0) === value ? value : undefined;
}

/** Converts an argument of `PRAGMA synchronous`. As in SQLite, an unknown name means NORMAL. */
function safetyLevel(argument: string): number {
  if (/^\d/.test(argument)) return (integer(argument) & 7) % 7;
  if (offWords.includes(argument)) return 0;
  return 2 + ['full', 'extra'].indexOf(argument);
}

function temporaryStore(argument: string): number {
  return /^[0-2]/.test(argument) ? Number(argument[0]) : 1 + ['file', 'memory'].indexOf(argument);
}
