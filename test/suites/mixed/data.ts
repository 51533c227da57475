import type { Test } from 'tap';
import { disagreements } from './images.ts';
import type { MixedCluster } from './mixed-cluster.ts';

const databases = ['one', 'two', 'three'];
/** The number of additional rows that each call to `fill` writes. Each row takes one page. */
const fillStep = 20;

/** Three databases with known contents. Row `id` holds a blob of `id % 1000` bytes. */
export class Data {
  readonly #cluster: MixedCluster;
  #rows = 0;
  #acknowledged = 0;
  #filled = 0;
  #widest = 0;

  constructor(cluster: MixedCluster) {
    this.#cluster = cluster;
  }

  async create(): Promise<void> {
    for (const database of databases) {
      await this.#cluster.exec(
        database,
        'CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, b BLOB)',
      );
    }
  }

  /** Inserts rows, each in its own log entry. */
  async insert(rows: number): Promise<void> {
    for (let i = 0; i < rows; i++) {
      const id = ++this.#rows;
      const sql = 'INSERT OR REPLACE INTO t VALUES (?, ?)';
      const database = databases[id % databases.length] ?? '';
      await this.#cluster.exec(database, sql, [id, Buffer.alloc(id % 1000, id)]);
      this.#acknowledged++;
    }
  }

  /** Waits until the cluster has acknowledged ten more rows. */
  async progress(): Promise<void> {
    const wanted = this.#acknowledged + 10;
    while (this.#acknowledged < wanted) await new Promise((resolve) => setTimeout(resolve, 5));
  }

  /**
   * Writes two large transactions to the first database. The first inserts rows and creates an
   * index, and the second rewrites all rows. Each call writes more than the previous one, to work
   * around a bug in C dqlite 1.11: VACUUM does not shrink the file, and after 1000 more pages the
   * server can neither dump nor snapshot the database.
   */
  async fill(): Promise<void> {
    this.#filled = this.#widest += fillStep;
    await this.#cluster.transaction('one', [
      'CREATE TABLE IF NOT EXISTS f (id INTEGER PRIMARY KEY, b BLOB)',
      `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${this.#filled}) INSERT OR REPLACE INTO f SELECT i, randomblob(3500) FROM n`,
      'CREATE INDEX IF NOT EXISTS f_b ON f (length(b), id)',
    ]);
    await this.#cluster.transaction('one', ['UPDATE f SET b = randomblob(3600)']);
  }

  /** Deletes most of the rows that `fill` wrote, and runs VACUUM. Call `fill` afterwards. */
  async empty(): Promise<void> {
    await this.#cluster.exec('one', 'DELETE FROM f WHERE id % 10');
    await this.#cluster.exec('one', 'VACUUM');
    this.#filled = this.#widest / 10;
  }

  /** Checks that all servers hold the same bytes, and that these contain every acknowledged row. */
  async check(t: Test, when = 'at the end'): Promise<void> {
    const addresses = this.#cluster.members.map(({ address }) => address);
    const wrong = this.#cluster.losses();
    for (const database of databases) {
      const isFilled = this.#filled > 0 && database === 'one';
      const query = `SELECT count(*), sum(id), sum(length(b)) FROM t;${isFilled ? 'SELECT count(*) FROM f' : ''}`;
      const expected = [this.#expected(database), ...(isFilled ? [String(this.#filled)] : [])];
      wrong.push(...(await disagreements(addresses, database, query, expected.join('\n'))));
    }
    wrong.push(...this.#cluster.losses());
    t.same([...new Set(wrong)], [], `the same bytes on all servers, ${when}`);
  }

  #expected(database: string): string {
    const place = databases.indexOf(database);
    let [count, sum, bytes] = [0, 0, 0];
    for (let id = 1; id <= this.#rows; id++) {
      if (id % databases.length !== place) continue;
      count++;
      sum += id;
      bytes += id % 1000;
    }
    return `${count}|${sum}|${bytes}`;
  }
}
