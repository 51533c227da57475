import type { Index } from '../base/ids.ts';
import { pageBytes } from '../protocol/commands.ts';
import type { PageStore } from '../vfs/page-store.ts';
import { Database } from '../vfs/versions/database.ts';
import { isReserved } from './internal-databases.ts';
import { Replica } from './replica.ts';
import type { StateMachineLimits } from './state-machine-dependencies.ts';

export interface CatalogDependencies {
  readonly store: PageStore;
  readonly limits: StateMachineLimits;
}

/**
 * The set of this server's databases, by name. It creates them on demand and removes those that are
 * empty.
 */
export class Catalog {
  readonly #deps: CatalogDependencies;
  #replicas = new Map<string, Replica>();

  constructor(deps: CatalogDependencies) {
    this.#deps = deps;
  }

  get replicas(): ReadonlyMap<string, Replica> {
    return this.#replicas;
  }

  /**
   * Returns the databases that are visible to clients and operators, that is, all except the
   * internal ones.
   */
  visible(): ReadonlyMap<string, Replica> {
    return new Map([...this.#replicas].filter(([name, replica]) => !isReserved(name, replica)));
  }

  /** The databases to include in a snapshot. */
  get replicated(): Database[] {
    const replicas = [...this.#replicas.values()].filter(({ replicated }) => replicated);
    return replicas.map(({ database }) => database);
  }

  /** Whether clients may create another database without exceeding the `maxDatabases` limit. */
  get mayCreate(): boolean {
    const { maxDatabases } = this.#deps.limits;
    if (this.#replicas.size <= maxDatabases) return true;
    return [...this.visible().values()].filter(({ written }) => written).length < maxDatabases;
  }

  /**
   * Returns the named database, creating it if necessary.
   * @param replicated the initial value of `Replica.replicated` if the database is created
   */
  obtain(name: string, replicated: boolean): Replica {
    const known = this.#replicas.get(name);
    if (known !== undefined) return known;
    const { limits, store } = this.#deps;
    const replica = new Replica(new Database(store, name), limits, replicated);
    this.#replicas.set(name, replica);
    return replica;
  }

  /**
   * Removes a database if it is empty and unused. Otherwise clients could exhaust memory just by
   * opening new names.
   */
  disposeOf(replica: Replica): void {
    const { database } = replica;
    if (!replica.disposable || this.#replicas.get(database.name) !== replica) return;
    this.#replicas.delete(database.name);
    replica.endLifetime('drop');
    database.close();
  }

  /**
   * Discards the transactions that were split across several log entries and whose last entry will
   * never arrive.
   */
  dropParts(): void {
    for (const replica of this.#replicas.values()) if (replica.dropParts()) this.disposeOf(replica);
  }

  /** Removes the databases that are not in the snapshot that was just restored. */
  replaceBy(restored: ReadonlySet<Database>, index: Index): void {
    const previous = this.#replicas;
    this.#replicas = new Map();
    for (const [name, old] of previous) {
      const { database } = old;
      old.endLifetime(restored.has(database) ? 'snapshot' : 'drop');
      if (restored.has(database)) {
        const replica = new Replica(database, this.#deps.limits, true);
        replica.changedIndex = index;
        this.#replicas.set(name, replica);
      } else if (database.pinCount === 0) {
        database.close();
      } else {
        // The database is not in the snapshot, but it cannot be closed yet, because a reader such
        // as a DUMP request still has a version pinned. Zeroing page 1 deletes its contents, so the
        // old pages are freed when that reader finishes.
        database.applyRemote([{ number: 1, content: new Uint8Array(pageBytes) }]);
      }
    }
  }
}
