import type { Counts } from '../engine.ts';
import type { SqliteBuild } from './build.ts';
import { offsets } from './private-structs.ts';

/** An upper bound on the size of `struct sqlite3`. */
const structBytes = 1024;

/** The distance from the counter behind `changes()` to the one behind `total_changes()`. */
const toTotal = offsets.sqlite3.nTotalChange - offsets.sqlite3.nChange;

/** A sentinel value that no real counter reaches. */
const probe = 0x6d61_726b_6564_2121n;

/**
 * Reads and writes a connection's change counters. A session must see the counts of its last
 * statement even if another connection ran it. SQLite has no API to set them, so each counter's
 * offset in `struct sqlite3` is found once, by writing a sentinel at each candidate offset and
 * checking whether SQLite's getter returns it.
 */
export class ConnectionCounts {
  readonly #build: SqliteBuild;
  #changesAt: number | undefined;
  #rowidAt: number | undefined;

  constructor(build: SqliteBuild) {
    this.#build = build;
  }

  read(connection: number): Counts {
    const { changes, lastInsertRowid, memory } = this.#build;
    const at = connection + this.#findChanges(connection) + toTotal;
    return {
      changes: changes(connection),
      totalChanges: memory.view.getBigInt64(at, true),
      lastInsertRowid: lastInsertRowid(connection),
    };
  }

  write(connection: number, { changes, totalChanges, lastInsertRowid }: Counts): void {
    const { view } = this.#build.memory;
    const changesAt = connection + this.#findChanges(connection);
    this.#rowidAt ??= this.#find(connection, this.#build.lastInsertRowid);
    view.setBigInt64(changesAt, changes, true);
    view.setBigInt64(changesAt + toTotal, totalChanges, true);
    view.setBigInt64(connection + this.#rowidAt, lastInsertRowid, true);
  }

  #findChanges(connection: number): number {
    this.#changesAt ??= this.#find(connection, this.#build.changes);
    return this.#changesAt;
  }

  #find(connection: number, read: (connection: number) => bigint): number {
    const { view } = this.#build.memory;
    const present = read(connection);
    for (let at = 0; at < structBytes; at += 8) {
      if (view.getBigInt64(connection + at, true) !== present) continue;
      view.setBigInt64(connection + at, probe, true);
      const isHere = read(connection) === probe;
      view.setBigInt64(connection + at, present, true);
      if (isHere) return at;
    }
    throw new Error('this build of SQLite keeps the counts of a connection elsewhere');
  }
}
