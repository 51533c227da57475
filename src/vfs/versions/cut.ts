import { assert } from '../../base/assert.ts';
import type { Database } from './database.ts';
import { type Image, imageOf } from './image.ts';
import type { Version } from './version.ts';

/**
 * The committed versions of many databases at one moment. Pinning each would take a long turn, so a
 * version is pinned only when its database is about to move on. A cut must be released.
 */
export class Cut {
  readonly databases: readonly Database[];
  readonly #pinned = new Map<Database, Version>();
  readonly #newestSerial: number;
  #holders = 1;

  /** @param databases must be in the same store */
  constructor(databases: readonly Database[]) {
    const store = databases[0]?.store;
    this.databases = databases;
    this.#newestSerial = store?.lastSerial ?? 0;
    store?.cuts.add(this);
  }

  /** The version's pages stay readable until the cut is released. */
  versionOf(database: Database): Version {
    assert(this.#holders > 0, 'a cut is read before it is released');
    return this.#pinned.get(database) ?? database.committed;
  }

  /** The caller must release the image. */
  imageOf(database: Database): Image {
    return imageOf(database, this.versionOf(database));
  }

  /** Called before a database's committed version is replaced or freed. */
  preserve(database: Database): void {
    if (database.serial > this.#newestSerial || this.#pinned.has(database)) return;
    this.#pinned.set(database, database.committed);
    database.pin(database.committed);
  }

  /** Makes the cut last until one more call of `release`. */
  retain(): void {
    assert(this.#holders++ > 0, 'a cut is retained before it is released');
  }

  release(): void {
    if (--this.#holders !== 0) return;
    this.databases[0]?.store.cuts.delete(this);
    for (const [database, version] of this.#pinned) database.unpin(version);
    this.#pinned.clear();
  }
}
