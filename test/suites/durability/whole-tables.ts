import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { watchMemory } from '../../../bench/lib/machine/processes.ts';
import { type Random, seededRandom } from '../../../src/base/random.ts';
import { connect, type Database } from '../../../src/client/index.ts';
import { program } from '../../support/daemon.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { SmallRequests } from './small-requests.ts';
import { watchSpace } from './space-of-servers.ts';
import {
  columns,
  databaseName,
  rowBytes,
  type WholeStatement,
  WholeTable,
} from './whole-statements.ts';

export interface WholeTablesOptions {
  /** Where the data directories and files are stored. */
  readonly directory: string;
  readonly servers: number;
  readonly megabytes: number;
  /** The servers' `--memory`. */
  readonly memory: string;
  /** The number of times that servers are killed during each statement. */
  readonly kills: number;
  /** The names of the statements that run without kills. */
  readonly spared?: readonly string[];
  readonly seed: number;
  /** Called with a line for each step. */
  readonly progress: (line: string) => void;
}

/** The measurements of one statement, run once undisturbed and then again with kills. */
export interface StatementFigures {
  readonly name: string;
  readonly seconds: number;
  /** The peak usage of any one server during the statement. */
  readonly memoryBytes: number;
  readonly diskBytes: number;
  /** The maximum latencies of the single-row reads and inserts that ran alongside the statement. */
  readonly readMs: number;
  readonly insertMs: number;
  /**
   * The number of runs in which the statement took effect even though servers were killed during
   * it.
   */
  happened: number;
  /** The time from each kill until the servers accepted the next write. */
  readonly startMs: number[];
}

/**
 * Runs statements that rewrite a table larger than the servers' memory, while killing servers. Then
 * uses native SQLite to compare the database with the file that it was imported from.
 * @throws Error if anything is wrong
 */
export async function changeWholeTables(options: WholeTablesOptions): Promise<StatementFigures[]> {
  const { directory, progress } = options;
  const rowCount = Math.floor((options.megabytes * 1e6) / rowBytes);
  mkdirSync(directory, { recursive: true });
  const [file, emptyFile] = [join(directory, 'source.db'), join(directory, 'empty.db')];
  makeFile(file, rowCount);
  makeFile(emptyFile, 0);
  progress(`the file has ${(statSync(file).size / 1e6).toFixed(0)} MB`);
  const flags = ['--memory', options.memory, '--statement-timeout', '0'];
  const servers = TestCluster.in(directory, flags);
  try {
    await servers.populate(options.servers);
    const run = await Run.start(options, servers, rowCount);
    const figures = await run.all(file, emptyFile);
    await run.end();
    compareWithFile(servers, file, join(directory, 'dump.db'), run.round);
    return figures;
  } finally {
    await servers.stop();
  }
}

class Run {
  readonly #options: WholeTablesOptions;
  readonly #servers: TestCluster;
  readonly #database: Database;
  readonly #table: WholeTable;
  readonly #small: SmallRequests;
  readonly #random: Random;

  private constructor(
    options: WholeTablesOptions,
    servers: TestCluster,
    database: Database,
    small: SmallRequests,
    rowCount: number,
  ) {
    this.#options = options;
    this.#servers = servers;
    this.#database = database;
    this.#table = new WholeTable(database, servers.addresses, rowCount);
    this.#small = small;
    this.#random = seededRandom(options.seed);
  }

  static async start(
    options: WholeTablesOptions,
    servers: TestCluster,
    rowCount: number,
  ): Promise<Run> {
    const { addresses } = servers;
    const database = await connect({
      servers: addresses,
      database: databaseName,
      connections: 1,
      timeoutMs: Number.POSITIVE_INFINITY,
    });
    await database.exec(`CREATE TABLE t(${columns})`);
    const hotRows = Array.from({ length: 500 }, (_, i) => 1 + Math.floor((i * rowCount) / 500));
    const small = await SmallRequests.start(addresses, databaseName, hotRows);
    return new Run(options, servers, database, small, rowCount);
  }

  get round(): number {
    return this.#table.round;
  }

  async all(file: string, emptyFile: string): Promise<StatementFigures[]> {
    const figures: StatementFigures[] = [];
    for (const [name, statement] of Object.entries(this.#table.statements(file, emptyFile))) {
      const one = await this.#measure(name, statement);
      figures.push(one);
      this.#options.progress(`${name}: ${JSON.stringify(one)}`);
      if (this.#options.spared?.includes(name)) continue;
      let hasHappened = true;
      for (let i = 0; i < this.#options.kills; i++) {
        hasHappened = await this.#killDuring(statement, one);
        one.happened += Number(hasHappened);
      }
      // If the kills prevented the statement from taking effect, run it again, because the next
      // statement depends on its effect.
      if (!hasHappened) await statement.run();
    }
    return figures;
  }

  async end(): Promise<void> {
    const wrong = Object.entries(await this.#small.end()).filter(([, rows]) => rows.length > 0);
    if (wrong.length > 0) throw new Error(`the small rows are wrong: ${JSON.stringify(wrong)}`);
    this.#database.close();
  }

  /** Measures an undisturbed run of a statement. */
  async #measure(name: string, statement: WholeStatement): Promise<StatementFigures> {
    await statement.prepare();
    const processes = this.#servers.nodes.map(({ process }) => process);
    const directories = this.#servers.nodes.map(({ directory }) => directory);
    const memory = watchMemory(processes.map((process) => () => process.residentBytes()));
    const space = watchSpace(
      processes.map(({ processId }, i) => [processId, directories[i] ?? '']),
    );
    this.#small.longest();
    const seconds = await secondsOf(() => statement.run());
    const { readMs, insertMs } = this.#small.longest();
    const [memoryBytes, diskBytes] = [Math.max(...memory()), Math.max(...space())];
    if (!(await statement.hasHappened())) throw new Error(`${name} has not happened`);
    return { name, seconds, memoryBytes, diskBytes, readMs, insertMs, happened: 0, startMs: [] };
  }

  /** Runs a statement while killing servers, and returns whether it took effect. */
  async #killDuring(statement: WholeStatement, figures: StatementFigures): Promise<boolean> {
    await statement.prepare();
    const running = statement.run().then(
      () => true,
      () => false,
    );
    const afterMs = this.#random.int(0, figures.seconds * 1200);
    await pause(afterMs);
    const seconds = await secondsOf(async () => {
      await restartSome(this.#servers, this.#random);
      await this.#small.next();
    });
    figures.startMs.push(Math.round(seconds * 1000));
    const isAcknowledged = await running;
    const hasHappened = await statement.hasHappened();
    const outcome = `${isAcknowledged ? 'acknowledged' : 'no response'}, ${hasHappened ? 'all' : 'nothing'}`;
    this.#options.progress(
      `killed after ${(afterMs / 1000).toFixed(1)} s: ${outcome}; the next write after ${seconds.toFixed(1)} s`,
    );
    if (isAcknowledged && !hasHappened) throw new Error('an acknowledged statement is lost');
    await this.#checkIntegrity();
    return hasHappened;
  }

  async #checkIntegrity(): Promise<void> {
    const [row] = await this.#database.query('PRAGMA integrity_check').all();
    if (row?.integrity_check !== 'ok') throw new Error(`damaged: ${row?.integrity_check}`);
  }
}

async function secondsOf(run: () => Promise<unknown>): Promise<number> {
  const begin = performance.now();
  await run();
  return (performance.now() - begin) / 1000;
}

/** Creates a database with native SQLite. */
export function makeFile(path: string, rowCount: number): void {
  rmSync(path, { force: true });
  execFileSync('sqlite3', [
    path,
    `PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; CREATE TABLE t(${columns});
     INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 WHERE ${rowCount} > 0 UNION ALL SELECT i + 1 FROM n WHERE i < ${rowCount})
       SELECT i, 0, hex(randomblob(10)), CAST(randomblob(300) || zeroblob(600) || printf('%08d', i) AS BLOB) FROM n`,
  ]);
}

/**
 * @throws Error if a server's rows differ from the file's, or if native SQLite finds its database
 * corrupt
 */
function compareWithFile(servers: TestCluster, file: string, dump: string, round: number): void {
  const query = `ATTACH '${file}' AS source; PRAGMA main.integrity_check;
    SELECT count(*) = (SELECT count(*) FROM t) FROM t AS a JOIN source.t AS b USING (id)
      WHERE a.round = ${round} AND a.key = b.key AND a.filler = b.filler`;
  for (const address of servers.addresses) {
    rmSync(dump, { force: true });
    execFileSync(program, ['dump', '--from', address, databaseName, dump], { stdio: 'pipe' });
    const found = execFileSync('sqlite3', [dump, query]).toString();
    if (found !== 'ok\n1\n') throw new Error(`the database of ${address} is wrong: ${found}`);
  }
}

/** Kills and restarts either one server or all of them. */
async function restartSome(cluster: TestCluster, random: Random): Promise<void> {
  const chosen = random.int(0, cluster.nodes.length);
  const killed = cluster.nodes.filter((_, at) => at === chosen || chosen === cluster.nodes.length);
  await cluster.kill(killed);
  await Promise.all(killed.map((node) => cluster.start(node)));
}
