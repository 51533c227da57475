import type { Clock } from '../base/clock.ts';
import type { PageStore } from '../vfs/page-store.ts';
import type { Database } from '../vfs/versions/database.ts';
import { FreedPages, fewPages } from './freed-pages.ts';

export interface DeletedDataDependencies {
  readonly clock: Clock;
  readonly store: Pick<PageStore, 'dataPages'>;
  /** Called when a new snapshot would free a lot of space. */
  readonly onDeleted?: (() => void) | undefined;
}

/**
 * Detects when most of the data has been deleted, so that a new snapshot can reclaim the space.
 * Otherwise the deleted data would remain in the old snapshots and the log forever on a server that
 * receives no further writes.
 */
export class DeletedData {
  /**
   * Tracks pages that are on SQLite's freelist. They still take up space on disk, but can be
   * evicted from memory after a checkpoint.
   */
  readonly freed: FreedPages;
  readonly #deps: DeletedDataDependencies;
  /** The peak number of pages since the last snapshot. */
  #maxPages = 0;

  constructor(deps: DeletedDataDependencies) {
    this.#deps = deps;
    this.freed = new FreedPages(deps.clock, () => deps.onDeleted?.());
  }

  /**
   * Records that a snapshot of these databases has been taken, and uses its page count as the
   * baseline for detecting later deletions. The count comes from the committed versions, because
   * those are what the snapshot holds. The newest, uncommitted versions may already be much
   * smaller.
   */
  snapshotTaken(databases: readonly Database[]): void {
    this.#maxPages = databases.reduce((sum, { committed }) => sum + committed.pageCount, 0);
  }

  /**
   * Checks the changed databases for mass deletions. Only call this when no transaction is waiting
   * to commit, so that a snapshot taken now would include the change.
   */
  check(changed: Iterable<{ readonly database: Database }>): void {
    this.freed.check(changed);
    const { dataPages } = this.#deps.store;
    const deleted = this.#maxPages - dataPages;
    this.#maxPages = Math.max(this.#maxPages, dataPages);
    if (deleted < Math.max(fewPages, dataPages)) return;
    this.#maxPages = dataPages;
    this.#deps.onDeleted?.();
  }
}
