import type { Counts, StatementKeeper } from './engine.ts';
import type { CoreConnection } from './engines/core.ts';
import { Savepoint } from './savepoint.ts';

/** The approximate memory of a connection without its schema and its caches. */
const connectionBytes = 48 * 1024;

const noCounts: Counts = { changes: 0n, totalChanges: 0n, lastInsertRowid: 0n };

/** Decides whether a connection can serve another session, and prepares it for that. */
export class ConnectionRecycler {
  readonly #connection: CoreConnection;
  /** False once the connection has compiled a statement that may leave a trace in it. */
  #isPristine = true;
  /** The caches that hold statements of earlier sessions. */
  #inherited: readonly StatementKeeper[] = [];
  /** The memory of the schema, which takes long to measure, and the schema cookie at that time. */
  #schema: { readonly bytes: number; readonly cookie: number } | undefined;

  constructor(connection: CoreConnection) {
    this.#connection = connection;
  }

  get isPristine(): boolean {
    return this.#isPristine;
  }

  /** Rules out reuse. */
  spoil(): void {
    this.#isPristine = false;
    // `sqlite_stmt` must not show the statements of other sessions.
    for (const cache of this.#inherited) cache.clear();
    this.#inherited = [];
  }

  /** Call this whenever SQLite may load the schema. */
  schemaMayChange(): void {
    this.#schema = undefined;
  }

  /** See `Connection.recycle`. */
  recycle(caches: readonly StatementKeeper[]): number | undefined {
    const connection = this.#connection;
    const { core, file, history } = connection;
    if (core.broken || !this.#isAsNew()) return undefined;
    Savepoint.forget(connection);
    for (const statement of connection.statements) {
      if (!caches.some((cache) => cache.has(statement))) statement.finalize();
    }
    this.#inherited = caches;
    connection.setCounts(noCounts);
    connection.onProgress(undefined);
    connection.trackPages(undefined);
    connection.takeDependency();
    connection.refusalToDrop = undefined;
    connection.hasReachedForeignCode = false;
    connection.insertedTables.clear();
    history.plannedTables.clear();
    file.isLockedOut = undefined;
    file.startsOnHead = false;
    return this.#memoryBytes();
  }

  #isAsNew(): boolean {
    const { autocommit, dropReports, file, hasExtensionState, history, uses } = this.#connection;
    const isAtRest = autocommit && file.idle && !file.isConcurrent && file.captured.length === 0;
    const hasState = uses.changed || hasExtensionState || history.hasAnalyzed;
    return this.#isPristine && isAtRest && !hasState && dropReports.length === 0;
  }

  #memoryBytes(): number {
    const { core, database, pointer } = this.#connection;
    const cookie = database.schemaCookie;
    if (this.#schema?.cookie !== cookie)
      this.#schema = { bytes: core.statusOf(pointer, 'schemaUsed'), cookie };
    return connectionBytes + this.#schema.bytes + core.statusOf(pointer, 'cacheUsed');
  }
}
