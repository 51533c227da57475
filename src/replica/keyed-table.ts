import { isInternalFile } from '../protocol/internal-files.ts';
import { changedPages } from '../vfs/versions/changed-pages.ts';
import type { Database } from '../vfs/versions/database.ts';
import type { Version } from '../vfs/versions/version.ts';
import { type InternalStore, writeInternal } from './internal-databases.ts';
import { contains, type KeyChanges, KeyedFile, type KeyedFormat } from './keyed-file.ts';
import { rowsIn } from './row-tree.ts';
import type { TextRow } from './text-table.ts';

export interface KeyedStore extends InternalStore {
  /** True while a snapshot overwrites the databases. */
  readonly restoring: boolean;
}

/**
 * An internal database that is read and changed by key. Lookups go straight to the pages of a
 * version, so there is no index to build at a restart or to roll back at a failover.
 */
export class KeyedTable {
  readonly #store: KeyedStore;
  readonly #format: KeyedFormat;
  /**
   * A copy of the committed pages that were read last. It stands in during a restore, and has
   * the earlier content of a changed page.
   */
  #pages: (Uint8Array | undefined)[] = [];
  #copied: { readonly database: Database; readonly version: number } | undefined;
  /** The pages that were replaced in the copy last, and their replacements. */
  #replaced: Record<'before' | 'after', (Uint8Array | undefined)[]> = { before: [], after: [] };
  #committed: KeyedFile | undefined;
  readonly #uncommitted = new WeakMap<Version, KeyedFile>();

  constructor(store: KeyedStore, format: KeyedFormat) {
    this.#store = store;
    this.#format = format;
  }

  /**
   * Returns the committed or the newest state, which is valid until the database changes. The same
   * state is the same object. During a restore, both are the committed state that was read last.
   */
  at(which: 'committed' | 'head'): KeyedFile {
    const { replicas, restoring } = this.#store;
    const database = restoring ? undefined : replicas.get(this.#format.database)?.database;
    if (which === 'head' && database !== undefined && database.speculativeCount > 0) {
      const { head } = database;
      const file =
        this.#uncommitted.get(head) ??
        KeyedFile.of(this.#format, (number) => database.page(number, head));
      this.#uncommitted.set(head, file);
      return file;
    }
    if (!restoring) this.#copy(database);
    this.#committed ??= KeyedFile.of(this.#format, (number) => this.#pages[number - 1]);
    return this.#committed;
  }

  /** Call this once a snapshot has replaced the databases, while `restoring` is still true. */
  restored(): void {
    this.#pages = [];
    this.#copied = undefined;
    this.#committed = undefined;
    this.#copy(this.#store.replicas.get(this.#format.database)?.database);
  }

  /**
   * Returns the rows that have been added or removed between the committed state and the one that
   * was read before it. A caller that asks after each commit therefore sees every change.
   * @param hint skips the pages that do not contain this string, and so may yield unchanged rows
   */
  lastChangedRows(hint = ''): TextRow[] {
    this.#copy(this.#store.replicas.get(this.#format.database)?.database);
    const hasHint = (page?: Uint8Array): boolean => page !== undefined && contains(page, hint);
    const changed = new Map<string, TextRow>();
    const { after, before } = this.#replaced;
    for (const row of [...before, ...after].filter(hasHint).flatMap(rowsIn)) {
      const identity = JSON.stringify(row);
      if (!changed.delete(identity)) changed.set(identity, row);
    }
    return [...changed.values()];
  }

  /**
   * Proposes the changes as one transaction, unless they change nothing. This server must be a leader
   * that accepts writes, and the database's name must be reserved.
   */
  write(changes: KeyChanges): void {
    const file = this.at('head');
    const real = [...changes].filter(
      ([key, rows]) => JSON.stringify(rows) !== JSON.stringify(file.get(key)),
    );
    if (real.length > 0) this.#propose(new Map(real), false);
  }

  /** Proposes a transaction that changes no row. The conditions of `write` apply. */
  touch(): void {
    this.#propose(new Map(), true);
  }

  #propose(changes: KeyChanges, repeatsAll: boolean): void {
    const { pageCount, pages } = this.at('head').pagesAfter(changes);
    writeInternal(this.#store, this.#format.database, pages, pageCount, repeatsAll);
  }

  /** Brings `#pages` up to date, by copying only the pages that have changed. */
  #copy(database: Database | undefined): void {
    const copied = this.#copied;
    if (database === copied?.database && database?.committedVersion === copied?.version) return;
    // A user's database of this name, which may be large, is not copied.
    const source = database !== undefined && this.#isOurs(database) ? database : undefined;
    const isCopied = source === copied?.database && this.#pages.length > 0;
    const since = isCopied ? copied?.version : undefined;
    // Read first, so that an unreadable page leaves the copy as it was.
    const changed = source === undefined ? [] : copiesOfPages(source, since);
    const before = this.#pages.splice(isCopied ? (source?.committedPageCount ?? 0) : 0);
    for (const [number, page] of changed) {
      before.push(this.#pages[number - 1]);
      this.#pages[number - 1] = page;
    }
    this.#replaced = { before, after: changed.map(([, page]) => page) };
    this.#copied = database && { database, version: database.committedVersion };
    this.#committed = undefined;
  }

  #isOurs(database: Database): boolean {
    const pageOne = database.page(1, database.committed);
    return pageOne !== undefined && isInternalFile(this.#format.database, pageOne);
  }
}

/** Copies the committed pages that have changed after version `since`, or else all of them. */
function copiesOfPages(database: Database, since = -1): [number, Uint8Array | undefined][] {
  const { committed, store } = database;
  return Array.from(changedPages(store, committed, since), (number) => {
    const page = database.page(number, committed);
    return [number, page && new Uint8Array(page)];
  });
}
