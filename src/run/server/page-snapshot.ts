import { DqliteError } from '../../base/errors.ts';
import type { Steps, Task } from '../../gateway/waiting/task.ts';
import { waitForPromise } from '../../gateway/waiting/waits.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { invalidated, type VersionName } from '../../protocol/page-access.ts';
import type { Replica } from '../../replica/replica.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import { PageFault } from '../../vfs/backing/page-source.ts';
import { changeCounterAt } from '../../vfs/page-one.ts';
import type { Database } from '../../vfs/versions/database.ts';
import type { Version } from '../../vfs/versions/version.ts';
import { VisiblePages } from '../../vfs/versions/visible-pages.ts';

export interface PageSnapshotDependencies {
  readonly machine: Pick<SqlStateMachine, 'appliedIndex'>;
  readonly replica: Replica;
  readonly task: Task;
}

/** The cached pages that a client must invalidate. See the response `pinned`. */
export interface Invalidation {
  readonly invalid: number;
  readonly changed: readonly number[];
}

const everything: Invalidation = { invalid: invalidated.pagesAndSchema, changed: [] };

/** If more pages than this have changed, the client drops its whole cache instead. */
const maxListedPages = 4096;

/** The length of `VersionName.header`. */
const headerBytes = 20;

/** A name that matches no version. */
const noName: VersionName = { index: 0, writtenMs: 0, header: new Uint8Array(0) };

/** The version of a database that a page client reads. */
export class PageSnapshot {
  readonly #deps: PageSnapshotDependencies;
  readonly #database: Database;
  /** The version that the client's cache reflects. It is remembered between transactions. */
  #pages: VisiblePages | undefined;
  /**
   * The database's `schemaEpoch`, and the first version that is known to belong to it. Schema cookies
   * are comparable only within an epoch, because they start over when a database is dropped.
   */
  #schema: { readonly epoch: number; readonly from: number } | undefined;
  #isPinned = false;

  constructor(deps: PageSnapshotDependencies) {
    this.#deps = deps;
    this.#database = deps.replica.database;
  }

  get isPinned(): boolean {
    return this.#isPinned;
  }

  /** True if nobody has written since this version, not even speculatively. */
  get isNewest(): boolean {
    return this.#pages?.version === this.#database.head;
  }

  get pageCount(): number {
    return this.#pages?.pageCount ?? 0;
  }

  /** The name of this version. Only the newest committed version has one. */
  get name(): VersionName {
    return this.#pages?.version === this.#database.committed ? this.#committedName() : noName;
  }

  /** Moves to the newest committed version, and returns how it differs from the previous one. */
  advance(): Invalidation {
    const { committed, head } = this.#database;
    const { schemaEpoch } = head;
    const earlier = this.#pages;
    this.pin(committed);
    if (this.#schema?.epoch !== schemaEpoch) {
      this.#schema = { epoch: schemaEpoch, from: head.number };
      return everything;
    }
    if (earlier === undefined || earlier.version.number < this.#schema.from) return everything;
    const changed: number[] = [];
    for (const page of this.require().changedSince(earlier)) {
      if (changed.push(page) > maxListedPages)
        return { invalid: invalidated.allPages, changed: [] };
    }
    return { invalid: invalidated.listedPages, changed };
  }

  /** Pins the newest committed version if it is the one that `name` describes. */
  resume(name: VersionName): boolean {
    const own = this.#committedName();
    // The indexes prove that no entry has changed the database since. The other fields guard
    // against a cluster that has been restored from a backup, and so has a different history.
    const isSame =
      this.#deps.replica.changedIndex <= name.index &&
      name.index <= own.index &&
      (own.writtenMs === name.writtenMs || own.writtenMs === 0 || name.writtenMs === 0) &&
      Buffer.compare(own.header, name.header) === 0;
    if (isSame) this.pin(this.#database.committed);
    return isSame;
  }

  pin(version: Version): void {
    const pages =
      version === this.#pages?.version ? this.#pages : new VisiblePages(this.#database, version);
    this.#database.pin(version);
    this.release();
    this.#pages = pages;
    this.#isPinned = true;
  }

  release(): void {
    if (this.#isPinned && this.#pages !== undefined) this.#database.unpin(this.#pages.version);
    this.#isPinned = false;
  }

  /** Releases the snapshot, and makes the client drop its cache at its next transaction. */
  forget(): void {
    this.release();
    this.#pages = undefined;
  }

  /**
   * Returns the pinned pages. A snapshot that has expired is pinned again if the database has not
   * changed, since the client cannot tell the difference.
   * @throws DqliteError `transactionExpired`
   */
  require(): VisiblePages {
    const version = this.#pages?.version;
    if (!this.#isPinned && version === this.#database.committed) this.pin(version);
    if (!this.#isPinned || this.#pages === undefined) throw DqliteError.of('transactionExpired');
    return this.#pages;
  }

  /** Returns the contents of these pages. Other sessions run while pages are loaded from disk. */
  *read(numbers: readonly number[]): Steps<Buffer> {
    const database = this.#database;
    const content = Buffer.alloc(numbers.length * pageBytes);
    for (const [at, number] of numbers.entries()) {
      let page: Uint8Array | undefined;
      try {
        page = this.require().page(number, false);
      } catch (error) {
        if (!(error instanceof PageFault)) throw error;
        const fetched = database.store.memory.fetch(error.slot, numbers.length - at);
        yield* this.#deps.task.pause(
          (task) => waitForPromise(fetched, task, 'the disk'),
          'notLeader',
        );
        page = this.require().page(number);
      }
      if (page !== undefined) content.set(page, at * pageBytes);
    }
    return content;
  }

  #committedName(): VersionName {
    const { machine, replica } = this.#deps;
    const pageOne = this.#database.page(1, this.#database.committed);
    const header = Buffer.from(
      pageOne?.subarray(changeCounterAt, changeCounterAt + headerBytes) ?? [0],
    );
    return { index: machine.appliedIndex, writtenMs: replica.lastWriteMs, header };
  }
}
