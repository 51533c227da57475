import type { PagedDatabase } from '../../vfs/files/paged-database.ts';
import { SqliteConnection } from '../connection.ts';
import type { Connection, ConnectionUse, DefaultValue, Engine, KeyField } from '../engine.ts';
import { applyQuotingRule } from '../quoted-strings.ts';
import { defaultsOf, scratchDatabase, storedKeyOf } from '../schema-queries.ts';
import type { StatementFingerprinter } from '../statement-fingerprint.ts';
import type { SqliteBuild } from './build.ts';
import type { CoreConnection, SqlExtensions, WriteRecorder } from './core.ts';
import { SqliteCore } from './core.ts';
import type { EngineHost } from './host.ts';
import { defaultEngineLimits, type EngineLimits } from './limits.ts';
import { privateLayoutOf } from './private-layout.ts';

export interface EngineDependencies {
  readonly host: EngineHost;
  readonly limits?: Partial<EngineLimits>;
  readonly extensions?: SqlExtensions;
  readonly recorder?: WriteRecorder;
  /** If omitted, every statement is `uncounted`. */
  readonly statementFingerprint?: StatementFingerprinter;
}

// Limit ids for `sqlite3_limit` (https://www.sqlite.org/c3ref/c_limit_attached.html).
const limitId = { length: 0, sqlLength: 1 } as const;

/** Implements `Engine` with a WebAssembly build of SQLite. */
export class WasmEngine implements Engine {
  readonly build: string;
  readonly #core: SqliteCore;
  readonly #added: ReturnType<SqlExtensions['functions']>;
  readonly #recorderFor: ReturnType<WriteRecorder> | undefined;
  readonly #limits: EngineLimits;
  readonly #settings: Readonly<Record<ConnectionUse, string>>;
  #scratch: PagedDatabase | undefined;

  constructor(
    build: SqliteBuild,
    { extensions, statementFingerprint, host, limits, recorder }: EngineDependencies,
  ) {
    this.build = build.name;
    this.#limits = { ...defaultEngineLimits, ...limits };
    this.#core = new SqliteCore(
      build,
      host,
      this.#limits,
      (...made) => new SqliteConnection(...made),
    );
    this.#core.patch(privateLayoutOf(this.#core));
    this.#core.extensions = extensions;
    if (statementFingerprint !== undefined) this.#core.statementFingerprint = statementFingerprint;
    this.#added = extensions?.functions(this.#core);
    this.#recorderFor = recorder?.(this.#core);
    const { cachePages, readerCachePages } = this.#limits;
    const hasLongStatements = host.openScratchFile !== undefined;
    const session = settingsFor(build, cachePages, hasLongStatements);
    const shared = settingsFor(build, readerCachePages, hasLongStatements);
    this.#settings = { session, reader: shared, writer: shared };
  }

  get broken(): boolean {
    return this.#core.broken;
  }

  get memoryBytes(): number {
    return this.#core.build.memory.sizeBytes;
  }

  connect(database: PagedDatabase, use: ConnectionUse = 'session'): Connection {
    return this.#open(database, use);
  }

  storedKeyOf(table: string, sql: string): readonly KeyField[] | undefined {
    return this.#inScratch((connection) => storedKeyOf(connection, table, sql));
  }

  defaultsOf(columns: readonly string[]): readonly DefaultValue[] | undefined {
    return this.#inScratch((connection) => defaultsOf(connection, columns));
  }

  #inScratch<Result>(query: (connection: CoreConnection) => Result): Result {
    this.#scratch ??= scratchDatabase();
    const connection = this.#open(this.#scratch, 'session');
    try {
      return query(connection);
    } finally {
      connection.close();
    }
  }

  releaseFreeMemory(release: (bytes: Uint8Array) => void): void {
    if (!this.broken) this.#core.build.memory.releaseFree(release);
  }

  discard(): void {
    this.#core.discard();
  }

  #open(database: PagedDatabase, use: ConnectionUse): CoreConnection {
    const connection = this.#core.open(database);
    try {
      this.#setUp(connection, use);
    } catch (error) {
      connection.close();
      throw error;
    }
    return connection;
  }

  #setUp(connection: CoreConnection, use: ConnectionUse): void {
    const { build } = this.#core;
    const { pointer } = connection;
    build.api.sqlite3_extended_result_codes(pointer, 1);
    build.api.sqlite3_limit(pointer, limitId.length, this.#limits.valueBytes);
    build.api.sqlite3_limit(pointer, limitId.sqlLength, this.#limits.statementBytes);
    applyQuotingRule(connection);
    this.#added?.addTo(connection);
    connection.recorder = this.#recorderFor?.(connection);
    connection.file.annotator = connection.recorder;
    // Some of these pragmas load the schema. Hide the real one, so that a database whose schema
    // cannot be parsed can still be opened, and then repaired, replaced, dropped or read as pages.
    connection.file.whileEmpty(() => {
      this.#core.execute(pointer, this.#settings[use]);
      this.#core.forgetSchema(connection);
    });
    connection.file.readOnly = use === 'reader';
    this.#core.admitClients(connection);
    connection.takeDependency();
  }
}

/**
 * Returns the pragmas that configure a new SQL connection.
 *
 * The journal mode is chosen to keep the rollback journal out of the limited WebAssembly memory
 * where that is affordable:
 * - If the build supports batch-atomic writes, the journal goes to a temporary file, when SQLite
 *   needs one at all. This requires that `synchronous` is not OFF.
 * - Otherwise a journal file would slow down every small write, so the journal stays in memory. The
 *   exception is an engine that runs long statements, whose journals can be as large as the
 *   database.
 */
function settingsFor(build: SqliteBuild, cachePages: number, hasLongStatements: boolean): string {
  const mode = build.batchAtomic || hasLongStatements ? 'TRUNCATE' : 'MEMORY';
  const journal = `PRAGMA journal_mode=${mode};PRAGMA synchronous=${build.batchAtomic ? 'NORMAL' : 'OFF'}`;
  return [
    'PRAGMA page_size=4096',
    journal,
    'PRAGMA temp_store=FILE',
    `PRAGMA cache_size=${cachePages}`,
    'PRAGMA foreign_keys=ON',
    'PRAGMA secure_delete=ON',
    // Release the 88 KB that SQLite allocated for the page cache before its size was set. An idle
    // connection does not need that memory.
    'PRAGMA shrink_memory',
  ].join(';');
}
