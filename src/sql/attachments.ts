import { quotedName } from '../base/sql-names.ts';
import { pageBytes } from '../protocol/commands.ts';
import type { ConnectionSettings } from './connection-settings.ts';
import type { LoadedSchemas } from './engines/loaded-schemas.ts';

/** The parts of `CoreConnection` that `Attachments` uses. */
interface AttachingConnection {
  readonly schemas: LoadedSchemas;
  readonly uses: { readonly settings: ConnectionSettings };
  holds(sql: string): boolean;
}

/** The defaults of native SQLite. The WebAssembly builds have larger pages and caches. */
const defaults = [`page_size=${pageBytes}`, 'cache_size=-2000'];

/** The attached databases of a connection. SQLite opens all of them as temporary databases. */
export class Attachments {
  /** True if the last ATTACH asked for a database in memory. */
  lastIsMemory = false;
  readonly #connection: AttachingConnection;
  #known: readonly { readonly name: string; readonly isMemory: boolean }[] = [];

  constructor(connection: AttachingConnection) {
    this.#connection = connection;
  }

  /** Returns true if the client asked for this database to be in memory. */
  isMemory(schema: string): boolean {
    return this.#known.some(({ isMemory, name }) => isMemory && name === schema);
  }

  /** Call this after each ATTACH and DETACH. */
  update(): void {
    const { schemas, uses } = this.#connection;
    const names = schemas.temporaryNames.filter((name) => name !== 'temp');
    for (const { name } of this.#known) if (!names.includes(name)) uses.settings.deleteSchema(name);
    this.#known = this.#known.filter(({ name }) => names.includes(name));
    for (const name of names.slice(this.#known.length)) {
      this.#known = [...this.#known, { name, isMemory: this.lastIsMemory }];
      const schema = Buffer.from(quotedName(name)).toString('latin1');
      for (const setting of defaults) this.#connection.holds(`PRAGMA ${schema}.${setting}`);
    }
  }
}
