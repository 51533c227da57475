import { pageHeaderAt, type RecordReader } from '../../base/btree-format.ts';
import { PageFault, unlessLost } from '../backing/page-source.ts';
import { visitPages } from '../table-reader.ts';
import { hasChanged } from './changed-pages.ts';
import type { Database } from './database.ts';
import { readablePageOne } from './readable-page-one.ts';
import type { Version } from './version.ts';

const statisticsTables = ['sqlite_stat1', 'sqlite_stat4'];

/**
 * Watches the pages that SQLite reads when it loads a schema: the definitions and the planner's
 * statistics. ANALYZE and `PRAGMA writable_schema` change them under the same schema cookie, and a
 * follower learns nothing of such a commit but its pages.
 */
export class SchemaPages {
  readonly #database: Database;
  readonly #since: number;
  /** The root of `sqlite_schema`, which shares page 1 with the file's often changing header. */
  readonly #root: Uint8Array | undefined;
  /** The other pages. They are looked up after the first write. */
  #others: readonly number[] | undefined;

  /** Starts at the committed version. */
  constructor(database: Database) {
    this.#database = database;
    this.#since = database.committed.number;
    const root = this.#rootIn(database.committed);
    this.#root = root && new Uint8Array(root);
  }

  /** Also true if only a disk read could tell. */
  get haveChanged(): boolean {
    const { head, store } = this.#database;
    if (head.number === this.#since) return false;
    if (hasChanged(store, head, this.#since, 1)) {
      const root = this.#rootIn(head);
      if (!root || !this.#root || Buffer.compare(root, this.#root) !== 0) return true;
    }
    this.#others ??= this.#findOthers(head);
    return this.#others?.some((page) => hasChanged(store, head, this.#since, page)) ?? true;
  }

  #rootIn(version: Version): Uint8Array | undefined {
    return readablePageOne(this.#database, version)?.subarray(pageHeaderAt(1));
  }

  #findOthers(version: Version): number[] | undefined {
    const read = (page: number) => this.#database.page(page, version, false);
    try {
      return unlessLost(() => {
        const roots = new Set<number>();
        const pages = visitPages(read, 1, (record) => {
          const root = statisticsRootOf(record);
          if (root !== undefined && roots.size < statisticsTables.length) roots.add(root);
        });
        return [pages, ...[...roots].map((root) => visitPages(read, root))]
          .flat()
          .filter((page) => page !== 1);
      });
    } catch (error) {
      // A corrupt record may point past the end of its page.
      if (error instanceof PageFault || error instanceof RangeError) return undefined;
      throw error;
    }
  }
}

/** Reads the columns `type`, `name`, `tbl_name` and `rootpage` of a row of `sqlite_schema`. */
function statisticsRootOf(record: RecordReader): number | undefined {
  if (!record.next() || !record.next() || !statisticsTables.includes(record.latin1())) return;
  return record.next() && record.next() ? Number(record.integer() ?? 0) : undefined;
}
