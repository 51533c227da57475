import type { PagedDatabase } from '../../vfs/files/paged-database.ts';
import { SqliteConnection } from '../connection.ts';
import type { Connection, ConnectionUse, Engine, KeyField } from '../engine.ts';
import { AddedFunctions } from '../functions/added-functions.ts';
import { scratchDatabase, storedKeyOf } from '../stored-key.ts';
import type { SqliteBuild } from './build.ts';
import type { CoreConnection } from './core.ts';
import { SqliteCore } from './core.ts';
import type { EngineHost } from './host.ts';
import { defaultEngineLimits, type EngineLimits } from './limits.ts';

export interface EngineDependencies {
  readonly host: EngineHost;
  readonly limits?: Partial<EngineLimits>;
}

// https://www.sqlite.org/c3ref/c_limit_attached.html and c_dbconfig_defensive.html
const limitId = { length: 0, sqlLength: 1 } as const;
const option = { doubleQuotedStringsInDml: 1013, doubleQuotedStringsInDdl: 1014 } as const;

/** Implements `Engine` with a WebAssembly build of SQLite. */
export class WasmEngine implements Engine {
  readonly build: string;
  readonly #core: SqliteCore;
  readonly #added: AddedFunctions | undefined;
  readonly #limits: EngineLimits;
  readonly #settings: Readonly<Record<ConnectionUse, string>>;
  #scratch: PagedDatabase | undefined;

  constructor(build: SqliteBuild, { host, limits }: EngineDependencies) {
    this.build = build.name;
    this.#limits = { ...defaultEngineLimits, ...limits };
    this.#core = new SqliteCore(
      build,
      host,
      this.#limits,
      (...made) => new SqliteConnection(...made),
    );
    this.#added = build.extensions && new AddedFunctions(this.#core, build.extensions);
    const { cachePages, readerCachePages } = this.#limits;
    const hasLongStatements = host.openScratchFile !== undefined;
    const session = settingsFor(build, cachePages, hasLongStatements);
    this.#settings = {
      session,
      // SQLite itself refuses writes on a read connection.
      reader: `${settingsFor(build, readerCachePages, hasLongStatements)};PRAGMA query_only=ON`,
    };
  }

  get broken(): boolean {
    return this.#core.broken;
  }

  get memoryBytes(): number {
    return this.#core.build.memory.sizeBytes;
  }

  /** Rows are read from the instance's memory, and not value by value. Valid after the first `connect`. */
  get readsRowsFromMemory(): boolean {
    return this.#core.packer !== undefined;
  }

  /** Calls of SQL functions that would exhaust the stack are refused. Valid after the first `connect`. */
  get guardsFunctions(): boolean {
    return this.#core.guardsFunctions;
  }

  connect(database: PagedDatabase, use: ConnectionUse = 'session'): Connection {
    return this.#open(database, use);
  }

  storedKeyOf(table: string, sql: string): readonly KeyField[] | undefined {
    this.#scratch ??= scratchDatabase();
    const connection = this.#open(this.#scratch, 'session');
    try {
      return storedKeyOf(connection, table, sql);
    } finally {
      connection.close();
    }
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
    const doubleQuotedStrings = this.#limits.doubleQuotedStrings ? 1 : 0;
    build.configure(pointer, option.doubleQuotedStringsInDml, doubleQuotedStrings);
    build.configure(pointer, option.doubleQuotedStringsInDdl, doubleQuotedStrings);
    this.#added?.addTo(connection);
    this.#core.execute(pointer, this.#settings[use]);
    this.#core.probeValues(connection);
    this.#core.admitClients(connection);
    connection.takeDependency();
  }
}

/**
 * The settings of a new SQL connection.
 *
 * The rollback journal should not use the limited WebAssembly memory. With batch-atomic writes SQLite keeps it in a temporary
 * file, if it needs one at all, but only when `synchronous` is not OFF. Without batch-atomic writes a file makes each small write slower. So
 * only an engine for long statements has one: its journals may be as large as the database.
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
    // SQLite has allocated 88 KB for the page cache before its size was set. An idle connection does not need them.
    'PRAGMA shrink_memory',
  ].join(';');
}
