import type { Clock } from '../base/clock.ts';
import type { SqlStateMachine } from '../replica/state-machine.ts';
import { giveWay } from '../runtime/slices/time-slice.ts';
import { differBeyondSize } from '../vfs/page-one.ts';
import { changedPages } from '../vfs/versions/changed-pages.ts';
import type { Database } from '../vfs/versions/database.ts';
import type { Version } from '../vfs/versions/version.ts';

/** The state of a database before a query runs. The query sees this version, or a newer one. */
export interface Mark {
  readonly epoch: number;
  readonly version: number;
}

/** The numbers of the pages that a query has read. */
export interface ReadPages {
  has(page: number): boolean;
}

/** What the result of a query depends on. */
export interface Dependency {
  readonly mark: Mark;
  readonly pages: ReadPages;
  /** The query may show the size of the database, which page 1 has. For other queries that page only holds the schema. */
  readonly readsSize: boolean;
  /** Called once, when the result may have changed. */
  onChange(): void;
}

/** Commits that follow each other closely are looked at together, so the work does not grow with their number. */
const LOOK_MS = 5;
/** Other work may run after so many changed pages. */
const STEP_PAGES = 256;

/** Tells the live queries of one database when a page that they have read has changed. */
export class PageWatch {
  readonly #name: string;
  readonly #machine: Pick<SqlStateMachine, 'replicas' | 'restoring'>;
  readonly #clock: Clock;
  /** For each dependency, the newest version that is known to have the pages that it has read. */
  readonly #watched = new Map<Dependency, number>();
  /** Grows when all results may have changed: with the schema, and when the database is replaced. */
  #epoch = 0;
  /** The database of the last commit, with a copy of its page 1. */
  #known: { readonly database: Database; readonly pageOne: Uint8Array } | undefined;
  #knownVersion = 0;
  /** Settles when the last look has ended. */
  #looked = Promise.resolve();
  #lookedAt = Number.NEGATIVE_INFINITY;
  #isPlanned = false;

  /** @param name as in `SqlStateMachine.replicas` */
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

  /** Call it before a query runs. */
  mark(): Mark {
    return { epoch: this.#epoch, version: this.#database()?.committedVersion ?? 0 };
  }

  /** Calls `onChange` at the first change after the mark, which may have happened already. */
  add(dependency: Dependency): void {
    this.#watched.set(dependency, dependency.mark.version);
    const { epoch, version } = this.mark();
    if (epoch !== dependency.mark.epoch) this.#tell(dependency);
    else if (version !== dependency.mark.version) this.#lookSoon();
  }

  delete(dependency: Dependency): void {
    this.#watched.delete(dependency);
  }

  /** Call it for each commit of the database. */
  committed(database: Database, version: Version): void {
    if (this.#notePageOne(database, version)) this.changeAll();
    else if (this.#watched.size > 0) this.#lookSoon();
  }

  /** No result can be trusted any more. */
  changeAll(): void {
    this.#epoch++;
    for (const dependency of this.#watched.keys()) this.#tell(dependency);
  }

  /** A snapshot has replaced the database. */
  replaced(): void {
    this.#known = undefined;
    this.changeAll();
  }

  /** Resolves when each dependency has heard of all commits before this call. */
  look(): Promise<void> {
    this.#looked = this.#looked.then(() => this.#lookNow());
    return this.#looked;
  }

  #database(): Database | undefined {
    return this.#machine.restoring ? undefined : this.#machine.replicas.get(this.#name)?.database;
  }

  /** Returns whether the schema may be another one. A query on another database of the same name has seen other pages, too. */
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

  #lookSoon(): void {
    if (this.#isPlanned) return;
    this.#isPlanned = true;
    const look = (): void => {
      this.#looked = this.#looked.then(() => {
        this.#isPlanned = false;
        return this.#lookNow();
      });
    };
    const waitMs = this.#lookedAt + LOOK_MS - this.#clock.now();
    if (waitMs > 0) this.#clock.after(waitMs, look);
    else this.#clock.nextTurn(look);
  }

  async #lookNow(): Promise<void> {
    this.#lookedAt = this.#clock.now();
    const database = this.#database();
    if (this.#machine.restoring) this.changeAll();
    if (database === undefined) return;
    const version = database.committed;
    // Most dependencies were last looked at together, so there are few groups.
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
        await this.#tellAffected(group, changedPages(database.store, version, since));
      }
    } finally {
      database.unpin(version);
    }
  }

  async #tellAffected(group: readonly Dependency[], changed: Iterable<number>): Promise<void> {
    let rest = group;
    for (const pages of inSteps(changed)) {
      for (const dependency of rest) {
        const isRead = (page: number): boolean =>
          page === 1 ? dependency.readsSize : dependency.pages.has(page);
        if (pages.some(isRead)) this.#tell(dependency);
      }
      if (pages.length < STEP_PAGES) return;
      rest = rest.filter((dependency) => this.#watched.has(dependency));
      if (rest.length === 0) return;
      await giveWay(STEP_PAGES * (rest.length + 1));
    }
  }

  #tell(dependency: Dependency): void {
    if (this.#watched.delete(dependency)) dependency.onChange();
  }
}

function* inSteps(pages: Iterable<number>): Generator<readonly number[]> {
  let step: number[] = [];
  for (const page of pages) {
    if (step.push(page) < STEP_PAGES) continue;
    yield step;
    step = [];
  }
  yield step;
}
