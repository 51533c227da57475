import {
  type Dialect,
  type Kysely,
  SqliteAdapter,
  SqliteIntrospector,
  SqliteQueryCompiler,
} from 'kysely';
import type { DqliteDatabase } from './database.ts';
import { DqliteDriver } from './driver.ts';

/**
 * The Kysely dialect for a database in a dqlited cluster:
 *
 *     new Kysely<Tables>({ dialect: new DqliteDialect(() => connect('dqlite://10.0.0.1:9001/app')) })
 */
export class DqliteDialect implements Dialect {
  readonly #open: () => Promise<DqliteDatabase>;

  /**
   * @param database the database, or a function that connects to it on the first query. Kysely's
   * `destroy` closes it
   */
  constructor(database: DqliteDatabase | (() => Promise<DqliteDatabase>)) {
    this.#open = typeof database === 'function' ? database : async () => database;
  }

  createDriver(): DqliteDriver {
    return new DqliteDriver(this.#open);
  }

  createQueryCompiler(): SqliteQueryCompiler {
    return new SqliteQueryCompiler();
  }

  createAdapter(): SqliteAdapter {
    return new DqliteAdapter();
  }

  // biome-ignore lint/suspicious/noExplicitAny: required by Kysely's interface
  createIntrospector(database: Kysely<any>): SqliteIntrospector {
    return new SqliteIntrospector(database);
  }
}

class DqliteAdapter extends SqliteAdapter {
  override get supportsMultipleConnections(): boolean {
    return true;
  }

  /**
   * A migration runs in one transaction that takes the write lock up front, so applications that
   * start simultaneously migrate one at a time.
   */
  override get supportsTransactionalDdl(): boolean {
    return true;
  }
}
