import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { SqliteBuild } from './build.ts';

/** The layout of version 1 of `sqlite3_module`: https://www.sqlite.org/c3ref/module.html */
const moduleLayout = {
  bytes: 80,
  xConnectAt: 8,
  xBestIndexAt: 12,
  xDisconnectAt: 16,
  xDestroyAt: 20,
} as const;

/** The layout of `sqlite3_vtab`. */
const tableLayout = { bytes: 12, messageAt: 8 } as const;

/**
 * A stub for a virtual table module that this build of SQLite lacks, such as FTS4. An imported file
 * may contain such a table, and SQLite can only drop a virtual table that it can connect to. The
 * stub supports nothing else. It has no `xCreate`, so it cannot be used to create new tables.
 */
export class PlaceholderModule {
  readonly #build: SqliteBuild;
  readonly #module: number;
  readonly #declaration: number;

  constructor(build: SqliteBuild) {
    this.#build = build;
    this.#module = build.memory.allocate(moduleLayout.bytes);
    build.memory.bytes.fill(0, this.#module, this.#module + moduleLayout.bytes);
    this.#declaration = build.memory.permanentCString('CREATE TABLE x(x)');
  }

  /** The methods that SQLite calls. */
  readonly callbacks = {
    xConnect: (
      connection: number,
      _aux: number,
      _count: number,
      _words: number,
      target: number,
    ) => {
      const { api, memory } = this.#build;
      const code = api.sqlite3_declare_vtab(connection, this.#declaration);
      if (code !== resultCode.ok) return code;
      const table = api.sqlite3_malloc(tableLayout.bytes) >>> 0;
      if (table === 0) return resultCode.noMemory;
      memory.bytes.fill(0, table, table + tableLayout.bytes);
      memory.writeInt32(target, table);
      return resultCode.ok;
    },
    xBestIndex: (table: number) => {
      const { memory } = this.#build;
      const message = memory.cString('no such module: this table can only be dropped');
      memory.writeInt32(table + tableLayout.messageAt, message ?? 0);
      return resultCode.error;
    },
    xDisconnect: (table: number) => {
      this.#build.memory.free(table);
      return resultCode.ok;
    },
  };

  /** Fills in the module with the function pointers for `callbacks`. */
  setMethods(pointers: Readonly<Record<keyof PlaceholderModule['callbacks'], number>>): void {
    const { memory } = this.#build;
    memory.writeInt32(this.#module + moduleLayout.xConnectAt, pointers.xConnect);
    memory.writeInt32(this.#module + moduleLayout.xBestIndexAt, pointers.xBestIndex);
    memory.writeInt32(this.#module + moduleLayout.xDisconnectAt, pointers.xDisconnect);
    memory.writeInt32(this.#module + moduleLayout.xDestroyAt, pointers.xDisconnect);
  }

  /**
   * Registers the stub under `name` on an SQL connection. Returns false if SQLite is out of memory.
   */
  register(connection: number, name: string): boolean {
    const { api, memory } = this.#build;
    const text = memory.cString(name);
    if (text === undefined) return false;
    const code = api.sqlite3_create_module(connection, text, this.#module, 0);
    memory.free(text);
    return code === resultCode.ok;
  }
}
