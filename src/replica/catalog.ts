import type { Index } from '../base/ids.ts';
import { pageBytes } from '../protocol/commands.ts';
import type { PageStore } from '../vfs/page-store.ts';
import { Database } from '../vfs/versions/database.ts';
import { isReserved } from './database-settings.ts';
import { Replica } from './replica.ts';
import type { StateMachineLimits } from './state-machine-dependencies.ts';

/** The dependencies of `Catalog`. */
export interface CatalogDependencies {
  readonly store: PageStore;
  readonly limits: StateMachineLimits;
}

/** The databases of this server by name: creates them, and removes those that hold nothing. */
export class Catalog {
  readonly #deps: CatalogDependencies;
  #replicas = new Map<string, Replica>();

  constructor(deps: CatalogDependencies) {
    this.#deps = deps;
  }

  get replicas(): ReadonlyMap<string, Replica> {
    return this.#replicas;
  }

  /** The databases that clients and operators see: all but that of the settings. */
  visible(): ReadonlyMap<string, Replica> {
    return new Map([...this.#replicas].filter(([name, replica]) => !isReserved(name, replica)));
  }

  /** The databases that belong into a snapshot. */
  get replicated(): Database[] {
    const replicas = [...this.#replicas.values()].filter(({ replicated }) => replicated);
    return replicas.map(({ database }) => database);
  }

  /** Whether clients may write to another new database: see `maxDatabases`. */
  get mayCreate(): boolean {
    const { maxDatabases } = this.#deps.limits;
    if (this.#replicas.size <= maxDatabases) return true;
    return [...this.visible().values()].filter(({ written }) => written).length < maxDatabases;
  }

  /** The database with this name. Creates it if there is none. @param replicated see `Replica.replicated`, for a new one */
  obtain(name: string, replicated: boolean): Replica {
    const known = this.#replicas.get(name);
    if (known !== undefined) return known;
    const { limits, store } = this.#deps;
    const replica = new Replica(new Database(store, name), limits, replicated);
    this.#replicas.set(name, replica);
    return replica;
  }

  /** Removes a database that is empty and not in use. Otherwise clients could fill the memory by opening new names. */
  disposeOf(replica: Replica): void {
    const { database } = replica;
    if (!replica.disposable || this.#replicas.get(database.name) !== replica) return;
    this.#replicas.delete(database.name);
    database.close();
  }

  /** Forgets the transactions whose last part will never come. */
  dropParts(): void {
    for (const replica of this.#replicas.values()) if (replica.dropParts()) this.disposeOf(replica);
  }

  /** After a restore: removes the databases that are not in the snapshot. */
  replaceBy(restored: ReadonlySet<Database>, index: Index): void {
    const previous = this.#replicas;
    this.#replicas = new Map();
    for (const [name, { database }] of previous) {
      if (restored.has(database)) {
        const replica = new Replica(database, this.#deps.limits, true);
        replica.changedIndex = index;
        this.#replicas.set(name, replica);
      } else if (database.pinCount === 0) {
        database.close();
      } else {
        // A DUMP request still reads this database. Delete its content: the old pages are freed when the dump ends.
        database.applyRemote([{ number: 1, content: new Uint8Array(pageBytes) }]);
      }
    }
  }
}
