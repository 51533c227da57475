import { ConnectionSession } from './connection-session.ts';
import type { Settings } from './connection-settings.ts';
import type { Counts } from './engine.ts';
import type { CoreConnection } from './engines/core.ts';
import { Savepoint } from './savepoint.ts';

/** The approximate memory of a connection without its schema and its caches. */
const connectionBytes = 48 * 1024;

const noCounts: Counts = { changes: 0n, totalChanges: 0n, lastInsertRowid: 0n };

/** Decides whether a connection can serve another session, and prepares it for that. */
export class ConnectionRecycler {
  readonly #connection: CoreConnection;
  /** The memory of the schema, which takes long to measure, and the schema cookie at that time. */
  #schema: { readonly bytes: number; readonly cookie: number } | undefined;

  constructor(connection: CoreConnection) {
    this.#connection = connection;
  }

  /** Rules out reuse. */
  spoil(): void {
    this.#connection.isPristine = false;
    // `sqlite_stmt` must not show the statements of other sessions.
    for (const cache of this.#connection.caches) cache.clear();
  }

  /** Call this whenever SQLite must reload the schema. */
  schemaMayChange(): void {
    this.#schema = undefined;
  }

  /** See `Connection.isReusable`. */
  isReusable(settings: Settings): boolean {
    const connection = this.#connection;
    const { core, file, hasExtensionState, hasTemporary, isPristine } = connection;
    if (core.broken || !isPristine || hasTemporary || hasExtensionState) return false;
    const isAtRest = file.idle && !file.isConcurrent && file.captured.length === 0;
    return isAtRest && connection.autocommit && connection.settings.join() === settings.join();
  }

  /** See `Connection.recycle`. */
  recycle(): void {
    const connection = this.#connection;
    Savepoint.forget(connection);
    for (const statement of connection.statements) {
      if (!connection.caches.some((cache) => cache.has(statement))) statement.finalize();
    }
    connection.session = new ConnectionSession();
    connection.setCounts(noCounts);
    connection.onProgress(undefined);
    connection.trackPages(undefined);
    connection.takeDependency();
    connection.file.startsOnHead = false;
  }

  memoryBytes(): number {
    const { core, database, pointer } = this.#connection;
    const cookie = database.schemaCookie;
    // A schema that has not been loaded yet takes no memory.
    if (this.#schema?.cookie !== cookie || this.#schema.bytes === 0)
      this.#schema = { bytes: core.statusOf(pointer, 'schemaUsed'), cookie };
    return connectionBytes + this.#schema.bytes + core.statusOf(pointer, 'cacheUsed');
  }
}
