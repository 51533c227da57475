import { createHash } from 'node:crypto';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Archive } from '../../../../src/archive/format/archive.ts';
import { DirectoryStore } from '../../../../src/archive/store/directory-store.ts';
import { internalHint } from '../../../../src/base/sql-hints.ts';
import { askControl } from '../../../../src/observe/control.ts';
import { archiveNameOf } from '../../../../src/protocol/report.ts';
import type { Entry } from '../../../../src/raft/types.ts';
import { readFoundingFile } from '../../../../src/storage/directory/app-files.ts';
import { NodeDisk } from '../../../../src/storage/disk/node-disk.ts';
import { storeOn } from '../../../storage/store-support.ts';
import { startDaemon } from '../../../support/daemon.ts';
import { sqlite } from '../../../support/native-sqlite.ts';
import { lastingPort } from '../../../support/ports.ts';
import { SqlConnection } from '../../../support/sql-connection.ts';
import { until } from '../../../support/until.ts';

/** Creates a directory, in memory if possible, that is removed when the process exits. */
export function scratchDirectory(): string {
  const path = mkdtempSync(join(existsSync('/dev/shm') ? '/dev/shm' : tmpdir(), 'dqlited-damage-'));
  process.once('exit', () => rmSync(path, { recursive: true, force: true, maxRetries: 5 }));
  return path;
}

export const databases = ['app', 'logs'];
const selectAll = "SELECT group_concat(id || ' ' || v, ',') FROM (SELECT * FROM t ORDER BY id)";

const statements = [
  'CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)',
  "INSERT INTO t SELECT value, printf('row %d %.400c', value, 'x') FROM generate_series(1, 60)",
  ...Array.from({ length: 18 }, (_, i) =>
    i % 3 === 2
      ? `INSERT INTO t VALUES (${100 + i}, 'new ${i}')`
      : `UPDATE t SET v = '${createHash('sha512').update(`${i}`).digest('hex')}' || substr(v, 129) WHERE id = ${1 + ((i * 7) % 30)}`,
  ),
];

/** The log and the archive that a real server has written, and what native SQLite makes of the same SQL. */
export class History {
  readonly root = scratchDirectory();
  readonly archivePath = join(this.root, 'archive');
  entries: readonly Entry[] = [];
  founding;
  /** For each database, its rows after each entry that changed them. */
  readonly #states = new Map(databases.map((name) => [name, new Map<number, string>()]));
  readonly #rowsOfFiles = new Map<string, string>();

  static async record(): Promise<History> {
    const history = new History();
    await history.#record();
    return history;
  }

  async #record(): Promise<void> {
    const directory = join(this.root, 'original');
    const port = await lastingPort();
    const flags = ['--backup-to', this.archivePath, '--backup-interval', '100ms'];
    const indexes = new Map(databases.map((name) => [name, [] as number[]]));
    // Two runs make for several terms.
    for (const some of [statements.slice(0, 12), statements.slice(12)]) {
      const server = await startDaemon({ directory, port, flags });
      const connections = await Promise.all(
        databases.map((name) => SqlConnection.open(port, name)),
      );
      let last = 0;
      for (const statement of some) {
        for (const [at, name] of databases.entries()) {
          // Unmetered statements leave no usage totals, so the log has only these databases.
          await connections[at].exec(internalHint + statement);
          last = (await askControl(directory, 'status', 60_000)).lastIndex;
          indexes.get(name).push(last);
        }
      }
      for (const connection of connections) connection.close();
      this.founding = await readFoundingFile(directory);
      await until(
        async () => (await (await this.archive().newestTimeline()).end()).index >= last,
        () => 'the archive catches up',
      );
      await server.stop();
    }
    const store = storeOn(new NodeDisk(), directory);
    ({ entries: this.entries } = await store.load());
    await store.close();
    const rows = sqlite(':memory:', ...statements.flatMap((one) => [one, selectAll])).split('\n');
    for (const [name, list] of indexes) {
      for (const [at, index] of list.entries()) this.#states.get(name).set(index, rows[at]);
    }
  }

  get lastIndex(): number {
    return this.entries.length;
  }

  archive(store = new DirectoryStore(this.archivePath), { founding } = this): Archive {
    return new Archive(store, archiveNameOf(founding), undefined);
  }

  /** Returns the rows that native SQLite has after the statements up to entry `index`. */
  reference(database: string, index = this.lastIndex): string | undefined {
    return [...this.#states.get(database)].findLast(([at]) => at <= index)?.[1];
  }

  /** Returns the rows that native SQLite finds in a file, followed by any complaint about it. */
  rowsIn(file: Buffer): string {
    const digest = createHash('sha1').update(file).digest('hex');
    if (!this.#rowsOfFiles.has(digest)) {
      const path = join(this.root, `${digest}.db`);
      writeFileSync(path, file);
      const output = sqlite(path, selectAll, 'PRAGMA integrity_check');
      this.#rowsOfFiles.set(digest, output.replace(/\nok\n$/, ''));
    }
    return this.#rowsOfFiles.get(digest);
  }
}
