import type { Clock } from '../base/clock.ts';
import type { Index } from '../base/ids.ts';
import { SortedNames } from '../base/sorted-names.ts';
import { pageBytes } from '../protocol/commands.ts';
import { internalNames } from '../protocol/internal-files.ts';
import type { PageStore } from '../vfs/page-store.ts';
import { Database } from '../vfs/versions/database.ts';
import { isReserved } from './internal-databases.ts';
import { Replica } from './replica.ts';
import type { StateMachineLimits } from './state-machine-dependencies.ts';

export interface CatalogDependencies {
  readonly clock: Pick<Clock, 'nextTurn'>;
  readonly store: PageStore;
  readonly limits: StateMachineLimits;
}

/** The names that start with `prefix` and are not below `first`. Both are encoded like names. */
export interface NameRange {
  readonly first?: string | undefined;
  readonly prefix?: string | undefined;
}

/**
 * The set of this server's databases, by name. It creates them on demand and removes those that are
 * empty.
 */
export class Catalog {
  readonly #deps: CatalogDependencies;
  readonly #replicas = new Map<string, Replica>();
  readonly #names = new SortedNames();
  /** Includes each of `#replicas` that is active or has received part of a transaction. */
  readonly #busy = new Set<Replica>();
  /** Those of `#replicas` that are not in the log. They keep the set up to date themselves. */
  readonly #unreplicated = new Set<Replica>();

  constructor(deps: CatalogDependencies) {
    this.#deps = deps;
  }

  get replicas(): ReadonlyMap<string, Replica> {
    return this.#replicas;
  }

  /**
   * Yields the databases that are visible to clients and operators, that is, all except the internal
   * ones, in the order of their names' bytes. The caller may pause: see `SortedNames.from`.
   */
  *visible({ first = '', prefix = '' }: NameRange = {}): Generator<Replica, void> {
    for (const name of this.#names.from(first > prefix ? first : prefix)) {
      if (!name.startsWith(prefix)) return;
      const replica = this.#replicas.get(name);
      if (replica !== undefined && !isReserved(name, replica)) yield replica;
    }
  }

  get visibleCount(): number {
    return this.#replicas.size - this.#internal().length;
  }

  #internal(): Replica[] {
    return internalNames.flatMap((name) => {
      const replica = this.#replicas.get(name);
      return replica !== undefined && isReserved(name, replica) ? [replica] : [];
    });
  }

  /** See `Replica.isActive`. */
  active(): Replica[] {
    for (const replica of this.#busy) this.#releaseIfIdle(replica);
    return [...this.#busy].filter(({ isActive }) => isActive);
  }

  #releaseIfIdle(replica: Replica): void {
    if (!replica.isActive && !replica.hasParts) this.#busy.delete(replica);
  }

  /** The databases to include in a snapshot. */
  get replicated(): Database[] {
    const databases: Database[] = [];
    for (const { database, replicated } of this.#replicas.values())
      if (replicated) databases.push(database);
    return databases;
  }

  /** Whether clients may create another database without exceeding the `maxDatabases` limit. */
  get mayCreate(): boolean {
    const { maxDatabases } = this.#deps.limits;
    if (this.#replicas.size <= maxDatabases) return true;
    const unwritten = [...this.#unreplicated].filter(({ written }) => !written);
    const uncounted = new Set([...unwritten, ...this.#internal()]);
    return this.#replicas.size - uncounted.size < maxDatabases;
  }

  /**
   * Returns the named database, creating it if necessary.
   * @param replicated the initial value of `Replica.replicated` if the database is created
   */
  obtain(name: string, replicated: boolean): Replica {
    const known = this.#replicas.get(name);
    if (known !== undefined) return known;
    const { limits, store } = this.#deps;
    const replica = new Replica(new Database(store, name), limits, replicated, this.#unreplicated);
    this.#replicas.set(name, replica);
    this.#names.add(name);
    return replica;
  }

  /** Like `obtain`, for a session, a transaction or a part of one. */
  use(name: string): Replica {
    const replica = this.obtain(name, false);
    this.#busy.add(replica);
    return replica;
  }

  /**
   * Removes a database if it is empty and unused. Otherwise clients could exhaust memory just by
   * opening new names.
   */
  disposeOf(replica: Replica): void {
    const { database } = replica;
    this.#releaseIfIdle(replica);
    if (!replica.replicated && database.pinCount > 0) {
      // No database may be closed in the middle of a batch of entries.
      database.onUnpinned = () => this.#deps.clock.nextTurn(() => this.disposeOf(replica));
    }
    if (!replica.disposable || this.#replicas.get(database.name) !== replica) return;
    this.#replicas.delete(database.name);
    this.#names.delete(database.name);
    this.#unreplicated.delete(replica);
    replica.endLifetime('drop');
    database.close();
  }

  /** Applies `disposeOf` to all databases. */
  disposeOfUnused(): void {
    for (const replica of this.#unreplicated) this.disposeOf(replica);
  }

  /**
   * Discards the transactions that were split across several log entries and whose last entry will
   * never arrive.
   */
  dropParts(): void {
    for (const replica of this.#busy) if (replica.dropParts()) this.disposeOf(replica);
  }

  /** Like `obtain`, for a database in the snapshot that ends at `index`. */
  obtainForSnapshot(name: string, index: Index): Replica {
    return this.#replicas.get(name) ?? beginAt(this.obtain(name, true), index);
  }

  /**
   * Ends the lifetimes that a snapshot has replaced, and removes the databases that it lacks. Those
   * that the restore itself has created have no past to end, and are not visited.
   * @param former the replicas that existed when the restore began
   */
  replaceBy(restored: ReadonlySet<Database>, index: Index, former: Iterable<Replica>): void {
    const outdated = new Set([...former, ...this.#busy, ...this.#unreplicated]);
    this.#busy.clear();
    this.#unreplicated.clear();
    for (const old of outdated) {
      const { database } = old;
      const { name } = database;
      if (this.#replicas.get(name) !== old) continue;
      const isRestored = restored.has(database);
      old.endLifetime(isRestored ? 'snapshot' : 'drop');
      if (isRestored) {
        const replica = new Replica(database, this.#deps.limits, true, this.#unreplicated);
        this.#replicas.set(name, beginAt(replica, index));
        continue;
      }
      this.#replicas.delete(name);
      this.#names.delete(name);
      database.pinForCuts();
      // A reader such as a DUMP request keeps its version. Zeroing page 1 deletes the contents.
      if (database.pinCount > 0)
        database.applyRemote([{ number: 1, content: new Uint8Array(pageBytes) }]);
      this.#closeAfterReaders(database);
    }
  }

  #closeAfterReaders(database: Database): void {
    const retry = (): void => this.#deps.clock.nextTurn(() => this.#closeAfterReaders(database));
    if (database.pinCount === 0) database.close();
    else database.onUnpinned = retry;
  }
}

function beginAt(replica: Replica, index: Index): Replica {
  replica.changedIndex = index;
  replica.sinceIndex = index;
  return replica;
}
