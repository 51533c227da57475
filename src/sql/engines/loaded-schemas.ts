import { textOfName } from '../../protocol/kinds.ts';
import { latin1At } from '../../vfs/files/linear-memory.ts';
import { Pager } from './pager.ts';
import { offsets, sizes, flags as sqliteFlags } from './private-structs.ts';
import type { WasmMemory } from './wasm-memory.ts';

const { Db, Hash, HashElem, Schema, Table, sqlite3 } = offsets;

/**
 * The planner marks each table whose statistics mattered to a plan, and
 * `PRAGMA optimize` checks the marked tables. No API reads or sets the mark.
 */
const plannedMark = sqliteFlags.TF_MaybeReanalyze;

/** Reads the databases and tables that a `sqlite3 *` has loaded, without running a statement. */
export class LoadedSchemas {
  readonly #memory: WasmMemory;
  readonly #connection: number;

  constructor(memory: WasmMemory, connection: number) {
    this.#memory = memory;
    this.#connection = connection;
  }

  /** Checks the offsets on a connection that has loaded the schema of an empty database. */
  get hasKnownLayout(): boolean {
    const found: string[] = [];
    if (this.#memory.readUint32(this.#connection + sqlite3.nDb) !== 2) return false;
    this.#eachTable((database, table) => {
      found.push(`${this.#keyOf(database, table)} ${this.#memory.readUint32(table + Table.tnum)}`);
    });
    return found[0] === 'main.sqlite_master 1';
  }

  /** The names that `PRAGMA database_list` would report after `main`. */
  get temporaryNames(): string[] {
    return this.#databases()
      .slice(1)
      .filter((database) => this.#memory.readUint32(database + Db.pBt) !== 0)
      .map((database) => textOfName(this.#nameAt(database + Db.zDbSName)));
  }

  /** The pagers of `main` and of the databases in `temporaryNames`. */
  get pagers(): Pager[] {
    return this.#databases()
      .map((database) => this.#memory.readUint32(database + Db.pBt))
      .filter((btree) => btree !== 0)
      .map((btree) => new Pager(this.#memory, btree));
  }

  /** Clears the planner's marks, and returns the tables that had one, as `schema.table`. */
  takePlanned(): string[] {
    const memory = this.#memory;
    const keys: string[] = [];
    this.#eachTable((database, table) => {
      const flags = memory.readUint32(table + Table.tabFlags);
      if ((flags & plannedMark) === 0) return;
      memory.writeInt32(table + Table.tabFlags, flags & ~plannedMark);
      keys.push(this.#keyOf(database, table));
    });
    return keys;
  }

  /** Sets marks that `takePlanned` has returned, on this connection or another. */
  markPlanned(keys: ReadonlySet<string>): void {
    const memory = this.#memory;
    this.#eachTable((database, table) => {
      if (!keys.has(this.#keyOf(database, table))) return;
      const at = table + Table.tabFlags;
      memory.writeInt32(at, memory.readUint32(at) | plannedMark);
    });
  }

  #databases(): number[] {
    const first = this.#memory.readUint32(this.#connection + sqlite3.aDb);
    const count = this.#memory.readUint32(this.#connection + sqlite3.nDb);
    const databases: number[] = [];
    for (let i = 0; i < count; i++) databases.push(first + i * sizes.Db);
    return databases;
  }

  #eachTable(visit: (database: number, table: number) => void): void {
    const memory = this.#memory;
    for (const database of this.#databases()) {
      const schema = memory.readUint32(database + Db.pSchema);
      let element = schema === 0 ? 0 : memory.readUint32(schema + Schema.tblHash + Hash.first);
      for (; element !== 0; element = memory.readUint32(element + HashElem.next)) {
        visit(database, memory.readUint32(element + HashElem.data));
      }
    }
  }

  #keyOf(database: number, table: number): string {
    return `${this.#nameAt(database + Db.zDbSName)}.${this.#nameAt(table + Table.zName)}`;
  }

  #nameAt(field: number): string {
    return latin1At(this.#memory.bytes, this.#memory.readUint32(field));
  }
}
