import { DqliteError } from '../base/errors.ts';
import { changesRows, mainKeyword } from '../base/sql-kinds.ts';
import { quotedName } from '../base/sql-names.ts';
import { pageBytes } from '../protocol/commands.ts';
import { resultCode } from '../vfs/files/sqlite-codes.ts';
import { Database } from '../vfs/versions/database.ts';
import { isOnlyCompiled, namesDatabase, type Settings } from './connection-settings.ts';
import type { ConnectionState, InSteps, Statement, TemporaryDatabase } from './engine.ts';
import type { CoreConnection } from './engines/core.ts';
import { runOwn } from './own-sql.ts';
import { isDeterministic } from './sqlite-failures.ts';

/** The number of pages copied per step, which takes about a tenth of a millisecond. */
const pagesPerStep = 64;

/** Bounds the number of temporary objects times the length of the SQL that is searched for them. */
const maxSearchWork = 4_000_000;

/**
 * See `Connection.mayUseTemporary`. Views, triggers and foreign keys of the main database cannot
 * refer to another, so a statement reaches a temporary one only through a name in its own text, or
 * through a temporary trigger. The authorizer would miss some names, such as that of a natural join.
 */
export function mayUseTemporary(connection: CoreConnection, sql: Uint8Array): boolean {
  const { hasTemporary, schemas, settings } = connection;
  if (!hasTemporary) return false;
  const writes = changesRows(sql);
  const isQuery = ['SELECT', 'VALUES'].includes(mainKeyword(sql));
  if (!(writes || isQuery) || settings.some(namesDatabase)) return true;
  const objects = schemas.temporaryNames.flatMap((name) =>
    runOwn(connection, `SELECT type, name FROM ${quotedName(name)}.sqlite_schema`),
  );
  // Reading the databases has reset `defer_foreign_keys`.
  applySettings(connection, settings);
  if (writes && objects.some(([type]) => type === 'trigger')) return true;
  const names = [
    ...['sqlite_temp_master', 'sqlite_temp_schema', ...schemas.temporaryNames],
    ...objects.map(([, name]) => String(name)),
  ];
  // Other names may be spelled differently in the SQL, because of its quoting or its encoding.
  if (names.length * sql.length > maxSearchWork || !names.every((name) => /^\w+$/.test(name)))
    return true;
  const text = Buffer.from(sql.buffer, sql.byteOffset, sql.length).toString('latin1');
  return new RegExp(`\\b(?:${names.join('|')})\\b`, 'i').test(text);
}

/**
 * Captures the state of a connection, which must have no running statement and no open transaction.
 */
export function* readState(
  connection: CoreConnection,
  skipsTemporary: boolean,
): InSteps<ConnectionState> {
  const { allowsQuotedStrings, customized, foreignKeyMode, hasTemporary, settings } = connection;
  const temporary: TemporaryDatabase[] = [];
  const state = { allowsQuotedStrings, customized, foreignKeyMode, settings, temporary };
  if (!hasTemporary || skipsTemporary) return state;
  for (const name of connection.schemas.temporaryNames) {
    const isMemory = connection.attachments.isMemory(name);
    const schemaVersion = numberOf(connection, name, 'schema_version');
    if (numberOf(connection, name, 'page_count') === 0) {
      temporary.push({ name, isMemory, schemaVersion, pages: new Uint8Array(0) });
      continue;
    }
    const copy = new Database(connection.database.store.forCopies, '');
    try {
      const main = connection.core.open(copy);
      try {
        yield* copyDatabase({ connection, name }, { connection: main, name: 'main' });
      } finally {
        main.close();
      }
      while (copy.speculativeCount > 0) copy.commitOldest();
      temporary.push({ name, isMemory, schemaVersion, pages: yield* pagesOf(copy) });
    } finally {
      copy.close();
    }
  }
  // Reading the databases has reset `defer_foreign_keys`.
  applySettings(connection, settings);
  return state;
}

/** Applies a captured state to a connection, which must have no open transaction. */
export function* writeState(
  connection: CoreConnection,
  { allowsQuotedStrings, customized, foreignKeyMode, settings, temporary }: ConnectionState,
): InSteps<void> {
  const { uses } = connection;
  // Set these flags explicitly, because copying a database bypasses the authorizer that normally
  // sets them.
  uses.customized ||= customized;
  uses.hasTemporary ||= temporary.length > 0;
  if (uses.hasTemporary) yield* writeTemporary(connection, temporary);
  connection.foreignKeyMode = foreignKeyMode;
  connection.allowsQuotedStrings = allowsQuotedStrings;
  applySettings(connection, settings);
  uses.changed = false;
}

/** Applies the settings that the connection does not have yet. */
export function applySettings(connection: CoreConnection, settings: Settings): void {
  // These pragmas leave no trace but the settings, which `isReusable` compares.
  const { isPristine } = connection;
  for (const setting of settings) {
    if (connection.settings.includes(setting)) continue;
    try {
      if (isOnlyCompiled(setting)) compile(connection, setting)?.finalize();
      else run(connection, setting);
    } catch (error) {
      // Ignore a setting that SQLite rejects. Settings are recorded before SQLite validates them,
      // so the list may contain invalid ones, and the client already received the error when it
      // issued the pragma.
      const isRefused = error instanceof DqliteError && error.code === 'mayOnlyRead';
      if (!isRefused && !isDeterministic(error)) throw error;
    }
  }
  connection.isPristine = isPristine;
}

function* writeTemporary(
  connection: CoreConnection,
  temporary: readonly TemporaryDatabase[],
): InSteps<void> {
  attachAll(
    connection,
    temporary.filter(({ name }) => name !== 'temp'),
  );
  for (const { name, pages, schemaVersion } of temporary) {
    // Reading `temp` also opens it.
    if (pages.length === 0 && numberOf(connection, name, 'page_count') === 0) continue;
    const copy = new Database(connection.database.store.forCopies, '');
    try {
      for (let at = 0; at < pages.length; at += pagesPerStep * pageBytes) {
        copy.restore(slices(pages.subarray(at, at + pagesPerStep * pageBytes)), at / pageBytes);
        yield;
      }
      const main = connection.core.open(copy);
      try {
        yield* copyDatabase({ connection: main, name: 'main' }, { connection, name });
      } finally {
        main.close();
      }
    } finally {
      copy.close();
    }
    if (!connection.isQueryOnly && connection.readOnlyFor === undefined) {
      runOwn(connection, `PRAGMA ${quotedName(name)}.schema_version=${schemaVersion}`);
    }
  }
}

/** Makes the connection have exactly these attached databases, in this order. */
function attachAll(connection: CoreConnection, wanted: readonly TemporaryDatabase[]): void {
  const present = connection.schemas.temporaryNames.filter((name) => name !== 'temp');
  let kept = 0;
  for (const { isMemory, name } of wanted) {
    if (present[kept] !== name || connection.attachments.isMemory(name) !== isMemory) break;
    kept++;
  }
  for (const name of present.slice(kept)) run(connection, `DETACH ${quotedName(name)}`);
  for (const { isMemory, name } of wanted.slice(kept)) {
    run(connection, `ATTACH '${isMemory ? ':memory:' : ''}' AS ${quotedName(name)}`);
  }
}

function numberOf(connection: CoreConnection, schema: string, pragma: string): number {
  return Number(runOwn(connection, `PRAGMA ${quotedName(schema)}.${pragma}`)[0]?.[0]);
}

/** Identifies one database on a connection. */
interface DatabaseRef {
  readonly connection: CoreConnection;
  readonly name: string;
}

/** Copies a whole database using SQLite's backup API. */
function* copyDatabase(from: DatabaseRef, to: DatabaseRef): InSteps<void> {
  const { core } = to.connection;
  const backup = core.startBackup(from, to);
  if (backup === 0) throw to.connection.failure();
  let code: number = resultCode.ok;
  try {
    while (code === resultCode.ok) {
      code = core.stepBackup(backup, pagesPerStep);
      yield;
    }
  } finally {
    core.finishBackup(backup);
  }
  if (code !== resultCode.done) throw to.connection.failure();
}

function* pagesOf(database: Database): InSteps<Uint8Array> {
  const image = database.pinCommitted();
  try {
    const pages = new Uint8Array(new SharedArrayBuffer(image.pageCount * pageBytes));
    for (let number = 1; number <= image.pageCount; number++) {
      image.copyPage(number, pages, (number - 1) * pageBytes);
      if (number % pagesPerStep === 0) yield;
    }
    return pages;
  } finally {
    image.release();
  }
}

function* slices(pages: Uint8Array): Iterable<Uint8Array> {
  for (let at = 0; at < pages.length; at += pageBytes) yield pages.subarray(at, at + pageBytes);
}

function compile(connection: CoreConnection, sql: string): Statement | undefined {
  return connection.prepare(Buffer.from(sql)).statement;
}

function run(connection: CoreConnection, sql: string): void {
  const statement = compile(connection, sql);
  try {
    while (statement?.step() === true);
  } finally {
    statement?.finalize();
  }
}
