import type { Clock } from '../base/clock.ts';
import type { PageStore } from '../vfs/page-store.ts';
import type { Database } from '../vfs/versions/database.ts';
import { FreedPages, fewPages } from './freed-pages.ts';

/** The dependencies of `DeletedData`. */
export interface DeletedDataDependencies {
  readonly clock: Clock;
  readonly store: Pick<PageStore, 'dataPages'>;
  /** Called when a new snapshot would free much space. */
  readonly onDeleted?: (() => void) | undefined;
}

/**
 * Notices when most of the data is gone. The snapshots and the log still have it, and a server without further writes would keep them on its disk
 * for ever.
 */
export class DeletedData {
  /** Free pages of a database stay on the disk, but after a checkpoint they need no memory. */
  readonly freed: FreedPages;
  readonly #deps: DeletedDataDependencies;
  /** The largest number of pages since the last snapshot. */
  #mostPages = 0;

  constructor(deps: DeletedDataDependencies) {
    this.#deps = deps;
    this.freed = new FreedPages(deps.clock, () => deps.onDeleted?.());
  }

  /** A snapshot has the committed versions of these databases. The newest ones may already be much shorter. */
  snapshotTaken(databases: readonly Database[]): void {
    this.#mostPages = databases.reduce((sum, { committed }) => sum + committed.pageCount, 0);
  }

  /** Call it when these databases have changed, and no transaction waits for its commit: a snapshot now must have the change. */
  look(changed: Iterable<{ readonly database: Database }>): void {
    this.freed.look(changed);
    const { dataPages } = this.#deps.store;
    const deleted = this.#mostPages - dataPages;
    this.#mostPages = Math.max(this.#mostPages, dataPages);
    if (deleted < Math.max(fewPages, dataPages)) return;
    this.#mostPages = dataPages;
    this.#deps.onDeleted?.();
  }
}
