import type { Clock } from '../../base/clock.ts';
import type { Lifetime } from '../../base/lifetime.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import { yieldIfSliceExpired } from '../../runtime/slices/time-slice.ts';
import { differBeyondSize } from '../../vfs/page-one.ts';
import { changedPages } from '../../vfs/versions/changed-pages.ts';
import type { Database } from '../../vfs/versions/database.ts';
import type { Version } from '../../vfs/versions/version.ts';

/** The state of a database just before a query runs. The query sees this version or a newer one. */
export interface Mark {
  readonly epoch: number;
  readonly version: number;
}

/** The numbers of the pages that a query has read. */
export interface ReadPages {
  has(page: number): boolean;
}

/** The pages that a query's result depends on, and the callback that invalidates the result. */
export interface Dependency {
  readonly mark: Mark;
  readonly pages: ReadPages;
  /**
   * Whether the query can observe the database's size, which is stored in page 1. If so, any change
   * to page 1 invalidates its result. For other queries, a change to page 1 matters only if it
   * changes the schema.
   */
  readonly readsSize: boolean;
  /** Called once, when the result may have changed. */
  onChange(): void;
}

/**
 * The minimum interval between checks. Commits within it are checked together, so the cost does not
 * grow with the commit rate.
 */
const checkIntervalMs = 5;
/** Yield to other work after checking this many changed pages. */
const stepPages = 256;

/** Notifies the live queries of one database when a page that they read changes. */
export class PageWatcher {
  readonly #name: string;
  readonly #machine: Pick<SqlStateMachine, 'replicas' | 'restoring'>;
  readonly #clock: Clock;
  /** Maps each dependency to the newest version in which its pages are known to be unchanged. */
  readonly #watched = new Map<Dependency, number>();
  /** A lower bound on the versions in `#watched`. Every client that joins a query asks for a check. */
  #oldestWatched = Number.POSITIVE_INFINITY;
  /**
   * Incremented whenever all results are invalidated, such as on a schema change or when the
   * database is replaced.
   */
  #epoch = 0;
  /** The database that received the last commit, and a copy of its page 1. */
  #known: { readonly database: Database; readonly pageOne: Uint8Array } | undefined;
  #knownVersion = 0;
  /** Settles when the most recently queued check finishes. */
  #lastCheck = Promise.resolve();
  #checkedAt = Number.NEGATIVE_INFINITY;
  #isCheckScheduled = false;

  /** @param name the database's key in `SqlStateMachine.replicas` */
  constructor(
    name: string,
    machine: Pick<SqlStateMachine, 'replicas' | 'restoring'>,
    clock: Clock,
  ) {
    this.#name = name;
    this.#machine = machine;
    this.#clock = clock;
    const database = this.#database();
    if (database !== undefined) this.#notePageOne(database, database.committed);
  }

  /** Undefined if the database does not exist. */
  get lifetime(): Lifetime | undefined {
    const replica = this.#machine.replicas.get(this.#name);
    return replica?.replicated === true ? replica.lifetime : undefined;
  }

  /** Captures the database's current state. Call this before running a query. */
  mark(): Mark {
    return { epoch: this.#epoch, version: this.#database()?.committedVersion ?? 0 };
  }

  /**
   * Registers a dependency. Its `onChange` is called for the first change after its mark, even if
   * that change has already happened.
   */
  add(dependency: Dependency): void {
    this.#watched.set(dependency, dependency.mark.version);
    this.#oldestWatched = Math.min(this.#oldestWatched, dependency.mark.version);
    const { epoch, version } = this.mark();
    if (epoch !== dependency.mark.epoch) this.#notify(dependency);
    else if (version !== dependency.mark.version) this.#scheduleCheck();
  }

  delete(dependency: Dependency): void {
    this.#watched.delete(dependency);
  }

  /** Must be called for every commit to the database. */
  committed(database: Database, version: Version): void {
    if (this.#notePageOne(database, version)) this.invalidateAll();
    else if (this.#watched.size > 0) this.#scheduleCheck();
  }

  /** Invalidates all results. */
  invalidateAll(): void {
    this.#epoch++;
    for (const dependency of this.#watched.keys()) this.#notify(dependency);
  }

  /** Must be called when a snapshot replaces the database. */
  replaced(): void {
    this.#known = undefined;
    this.invalidateAll();
  }

  /**
   * Resolves once every dependency has been checked against all commits that preceded this call.
   */
  checkForChanges(): Promise<void> {
    this.#lastCheck = this.#lastCheck.then(() => this.#runCheck());
    return this.#lastCheck;
  }

  #database(): Database | undefined {
    return this.#machine.restoring ? undefined : this.#machine.replicas.get(this.#name)?.database;
  }

  /**
   * Saves a copy of page 1, and returns true if the schema may have changed. Also returns true if
   * the database was replaced by another of the same name, because the pages that queries have read
   * then belong to the old one.
   */
  #notePageOne(database: Database, version: Version): boolean {
    const known = this.#known?.database === database ? this.#known.pageOne : undefined;
    const since = this.#knownVersion;
    this.#knownVersion = version.number;
    const isOld = database.store.memory.slots.birthOf(database.slotOf(1, version)) <= since;
    if (known !== undefined && isOld) return false;
    const pageOne = database.page(1, version) ?? new Uint8Array(0);
    if (known !== undefined && !differBeyondSize(known, pageOne)) return false;
    this.#known = { database, pageOne: Uint8Array.from(pageOne) };
    return true;
  }

  #scheduleCheck(): void {
    if (this.#isCheckScheduled) return;
    this.#isCheckScheduled = true;
    const checkPages = (): void => {
      this.#lastCheck = this.#lastCheck.then(() => {
        this.#isCheckScheduled = false;
        return this.#runCheck();
      });
    };
    const waitMs = this.#checkedAt + checkIntervalMs - this.#clock.now();
    if (waitMs > 0) this.#clock.after(waitMs, checkPages);
    else this.#clock.nextTurn(checkPages);
  }

  async #runCheck(): Promise<void> {
    this.#checkedAt = this.#clock.now();
    const database = this.#database();
    if (this.#machine.restoring) this.invalidateAll();
    if (database === undefined) return;
    const version = database.committed;
    if (this.#oldestWatched >= version.number) return;
    this.#oldestWatched = version.number;
    // Group the dependencies by the version of their last check. Most were checked together, so
    // there are few groups.
    const groups = new Map<number, Dependency[]>();
    for (const [dependency, since] of this.#watched) {
      if (since >= version.number) continue;
      this.#watched.set(dependency, version.number);
      const group = groups.get(since);
      if (group === undefined) groups.set(since, [dependency]);
      else group.push(dependency);
    }
    database.pin(version);
    try {
      for (const [since, group] of groups) {
        await this.#notifyAffected(group, changedPages(database.store, version, since));
      }
    } finally {
      database.unpin(version);
    }
  }

  async #notifyAffected(group: readonly Dependency[], changed: Iterable<number>): Promise<void> {
    let rest = group;
    for (const pages of inSteps(changed)) {
      for (const dependency of rest) {
        const isRead = (page: number): boolean =>
          page === 1 ? dependency.readsSize : dependency.pages.has(page);
        if (pages.some(isRead)) this.#notify(dependency);
      }
      if (pages.length < stepPages) return;
      rest = rest.filter((dependency) => this.#watched.has(dependency));
      if (rest.length === 0) return;
      await yieldIfSliceExpired(stepPages * (rest.length + 1));
    }
  }

  #notify(dependency: Dependency): void {
    if (this.#watched.delete(dependency)) dependency.onChange();
  }
}

function* inSteps(pages: Iterable<number>): Generator<readonly number[]> {
  let step: number[] = [];
  for (const page of pages) {
    if (step.push(page) < stepPages) continue;
    yield step;
    step = [];
  }
  yield step;
}
