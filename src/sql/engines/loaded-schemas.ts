import { textOfName } from '../../protocol/kinds.ts';
import { latin1At } from '../../vfs/files/linear-memory.ts';
import type { WasmMemory } from './wasm-memory.ts';

// Offsets in SQLite's private structures: sqlite3, Db, Schema, HashElem and Table.
const connectionAt = { databases: 16, databaseCount: 20 } as const;
const databaseAt = { btree: 4, schema: 12, end: 16 } as const;
const schemaAt = { firstTable: 16 } as const;
const elementAt = { table: 8 } as const;
const tableAt = { rootPage: 20, flags: 28 } as const;

/**
 * TF_MaybeReanalyze. The planner marks each table whose statistics mattered to a plan, and
 * `PRAGMA optimize` checks the marked tables. No API reads or sets the mark.
 */
const plannedMark = 0x100;

/** Reads the databases and tables that a `sqlite3 *` has loaded, without running a statement. */
export class LoadedSchemas {
  readonly #memory: WasmMemory;
  readonly #connection: number;

  constructor(memory: WasmMemory, connection: number) {
    this.#memory = memory;
    this.#connection = connection;
  }

  /** Checks the offsets above on a connection that has loaded the schema of an empty database. */
  get hasKnownLayout(): boolean {
    const found: string[] = [];
    if (this.#memory.readUint32(this.#connection + connectionAt.databaseCount) !== 2) return false;
    this.#eachTable((database, table) => {
      found.push(
        `${this.#keyOf(database, table)} ${this.#memory.readUint32(table + tableAt.rootPage)}`,
      );
    });
    return found[0] === 'main.sqlite_master 1';
  }

  /** The names that `PRAGMA database_list` would report after `main`. */
  get temporaryNames(): string[] {
    return this.#databases()
      .slice(1)
      .filter((database) => this.#memory.readUint32(database + databaseAt.btree) !== 0)
      .map((database) => textOfName(this.#nameOf(database)));
  }

  /** Clears the planner's marks, and returns the tables that had one, as `schema.table`. */
  takePlanned(): string[] {
    const memory = this.#memory;
    const keys: string[] = [];
    this.#eachTable((database, table) => {
      const flags = memory.readUint32(table + tableAt.flags);
      if ((flags & plannedMark) === 0) return;
      memory.writeInt32(table + tableAt.flags, flags & ~plannedMark);
      keys.push(this.#keyOf(database, table));
    });
    return keys;
  }

  /** Sets marks that `takePlanned` has returned, on this connection or another. */
  markPlanned(keys: ReadonlySet<string>): void {
    const memory = this.#memory;
    this.#eachTable((database, table) => {
      if (!keys.has(this.#keyOf(database, table))) return;
      const at = table + tableAt.flags;
      memory.writeInt32(at, memory.readUint32(at) | plannedMark);
    });
  }

  #databases(): number[] {
    const first = this.#memory.readUint32(this.#connection + connectionAt.databases);
    const count = this.#memory.readUint32(this.#connection + connectionAt.databaseCount);
    const databases: number[] = [];
    for (let i = 0; i < count; i++) databases.push(first + i * databaseAt.end);
    return databases;
  }

  #eachTable(visit: (database: number, table: number) => void): void {
    const memory = this.#memory;
    for (const database of this.#databases()) {
      const schema = memory.readUint32(database + databaseAt.schema);
      // Each element starts with a pointer to the next.
      let element = schema === 0 ? 0 : memory.readUint32(schema + schemaAt.firstTable);
      for (; element !== 0; element = memory.readUint32(element)) {
        visit(database, memory.readUint32(element + elementAt.table));
      }
    }
  }

  #keyOf(database: number, table: number): string {
    return `${this.#nameOf(database)}.${this.#nameOf(table)}`;
  }

  /** A database and a table both start with a pointer to their name. */
  #nameOf(object: number): string {
    return latin1At(this.#memory.bytes, this.#memory.readUint32(object));
  }
}
