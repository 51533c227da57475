import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { SqliteBuild } from './build.ts';

/** `sqlite3_module` in its first version: https://www.sqlite.org/c3ref/module.html */
const moduleLayout = {
  bytes: 80,
  xConnectAt: 8,
  xBestIndexAt: 12,
  xDisconnectAt: 16,
  xDestroyAt: 20,
} as const;

/** `sqlite3_vtab` */
const tableLayout = { bytes: 12, messageAt: 8 } as const;

/**
 * Stands for a module that this build of SQLite lacks, such as FTS4. SQLite drops a virtual table only when it can connect to the table, and
 * an imported file may have such a table. The placeholder can do nothing else: without `xCreate` SQLite makes no new table with it.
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

  /** Takes the pointers to `callbacks`. */
  setMethods(pointers: Readonly<Record<keyof PlaceholderModule['callbacks'], number>>): void {
    const { memory } = this.#build;
    memory.writeInt32(this.#module + moduleLayout.xConnectAt, pointers.xConnect);
    memory.writeInt32(this.#module + moduleLayout.xBestIndexAt, pointers.xBestIndex);
    memory.writeInt32(this.#module + moduleLayout.xDisconnectAt, pointers.xDisconnect);
    memory.writeInt32(this.#module + moduleLayout.xDestroyAt, pointers.xDisconnect);
  }

  /** Gives the placeholder this name on an SQL connection. False: SQLite has no memory. */
  register(connection: number, name: string): boolean {
    const { api, memory } = this.#build;
    const text = memory.cString(name);
    if (text === undefined) return false;
    const code = api.sqlite3_create_module(connection, text, this.#module, 0);
    memory.free(text);
    return code === resultCode.ok;
  }
}
