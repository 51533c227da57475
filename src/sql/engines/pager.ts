import { offsets } from './private-structs.ts';
import type { WasmMemory } from './wasm-memory.ts';

/** The offsets of fields in SQLite's `Pager`. `privateLayoutOf` verifies them for every build. */
const field = { dbSize: 28, mxPgno: 160, pageSize: 168 } as const;

/**
 * The size and the `max_page_count` of one database of a connection. The pragmas would have to load
 * the schema, and so could fail or be interrupted after the client's statement has committed.
 */
export class Pager {
  readonly #memory: WasmMemory;
  readonly #pointer: number;

  /** @param btree the database's `Btree *` */
  constructor(memory: WasmMemory, btree: number) {
    this.#memory = memory;
    // The pager is the first field of `BtShared`.
    this.#pointer = memory.readUint32(memory.readUint32(btree + offsets.Btree.pBt));
  }

  get pageBytes(): number {
    return this.#memory.readUint32(this.#pointer + field.pageSize);
  }

  get pageCount(): number {
    return this.#memory.readUint32(this.#pointer + field.dbSize);
  }

  get maxPageCount(): number {
    return this.#memory.readUint32(this.#pointer + field.mxPgno);
  }

  set maxPageCount(count: number) {
    this.#memory.writeInt32(this.#pointer + field.mxPgno, count | 0);
  }
}
