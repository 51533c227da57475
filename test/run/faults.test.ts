// Plan: long, both-nodes, downloads

// Programs with three versions of SQLite and an SQL client increment one counter, and record each
// increment, while leaders die and clients freeze. The seed determines the transactions and the faults,
// but not how they interleave.
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { type Random, seededRandom } from '../../src/base/random.ts';
import { connect } from '../../src/client/index.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { numberSetting, sampleOf, testSeed } from '../support/settings.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { Application, drivers } from './application.ts';

const firstSeed = testSeed;
const seeds = numberSetting('RUN_SEEDS', { short: 1, full: 1, nightly: 5 });
const rounds = numberSetting('RUN_ROUNDS', { short: 1, full: 1, nightly: 3 });

t.setTimeout(3600_000);

/** The errors that the manual allows here. Each promises that nothing was stored. */
const definiteErrors = [5, 13, 516, 517];

class History {
  /** The counter value that each acknowledged transaction wrote, if its client has read it. */
  readonly stored = new Map<string, number | undefined>();
  /** The SQL client's failed writes. Unlike the applications, it may not learn the outcome. */
  readonly inDoubt = new Set<string>();
  readonly counts: Record<string, number> = {};
  isOver = false;

  count(event: string): void {
    this.counts[event] = (this.counts[event] ?? 0) + 1;
  }

  /** Waits until each of these events has happened again. */
  untilMore(...events: string[]): Promise<void> {
    const before = { ...this.counts };
    return until(
      () => events.every((event) => this.counts[event] !== before[event]),
      () => `more of ${events} after ${JSON.stringify(before)}: ${JSON.stringify(this.counts)}`,
      3,
    );
  }
}

const extras = {
  plain: () => [],
  spill: (random: Random) => [`UPDATE bulk SET v = randomblob(${random.int(1, 300_000)})`],
  savepoint: () => [
    'SAVEPOINT s',
    "INSERT INTO entries VALUES ('undone', 0)",
    'UPDATE bulk SET v = randomblob(1500000)',
    'ROLLBACK TO s',
  ],
  refused: () => ['UPDATE bulk SET v = randomblob(1500000)'],
  rollback: () => ['UPDATE bulk SET v = randomblob(100000)'],
};
const kinds = ['vacuum', 'plain', 'plain', 'plain', 'plain', ...Object.keys(extras)];

async function transact(app: Application, id: string, kind, random: Random, history: History) {
  if (kind === 'vacuum') return void (await app.run('VACUUM'));
  const acknowledged = history.stored.size;
  await app.run(random.int(0, 3) === 0 ? 'BEGIN' : 'BEGIN IMMEDIATE');
  const seen = Number(await app.value('SELECT n FROM counter'));
  if (seen < acknowledged) throw new Error(`a stale read: ${seen} after ${acknowledged} commits`);
  await app.run(`INSERT INTO entries VALUES ('${id}', ${seen + 1})`, ...extras[kind](random));
  await app.run(kind === 'rollback' ? 'ROLLBACK' : 'COMMIT');
  if (kind === 'refused') throw new Error('a commit has exceeded --max-transaction-pages');
  if (kind !== 'rollback') history.stored.set(id, seen + 1);
}

async function runApplication(app: Application, name: string, random: Random, history: History) {
  for (let n = 0; !history.isOver; n++) {
    const [id, kind] = [`${name}-${n}`, kinds[random.int(0, kinds.length - 1)]];
    try {
      await transact(app, id, kind, random, history);
      history.count(kind);
      if (history.stored.has(id)) history.count(name);
    } catch (error) {
      // VACUUM runs statements of its own, and passes on only the primary code of their errors.
      const allowed = kind === 'vacuum' ? [...definiteErrors, 516 & 0xff] : definiteErrors;
      if (!allowed.includes(error.code)) throw Object.assign(error, { log: app.stderr });
      history.count(`error ${error.code}`);
      await app.rollBack();
    }
    await pause(random.int(0, 40));
  }
}

async function runSqlClient(database, history: History) {
  for (let n = 0; !history.isOver; n++) {
    const id = `sql-${n}`;
    try {
      await database.exec('INSERT INTO entries SELECT ?, n + 1 FROM counter', [id]);
      history.stored.set(id, undefined);
      history.count('sql');
    } catch (error) {
      if (!error.retryable) history.inDoubt.add(id);
    }
    await pause(30);
  }
}

/** Stops a process until the SQL client has committed twice, which needs any lock that it holds. */
async function freeze(processId: number, history: History) {
  process.kill(processId, 'SIGSTOP');
  try {
    await history.untilMore('sql');
    await history.untilMore('sql');
  } finally {
    process.kill(processId, 'SIGCONT');
  }
}

async function injectFaults(cluster: TestCluster, apps, random: Random, history: History) {
  const anyApp = () => apps[random.int(0, apps.length - 1)];
  const faults = [
    async () => {
      const leader = await cluster.leader();
      await leader.process.kill();
      await cluster.start(leader);
    },
    () => freeze(anyApp().processId, history),
    async () => freeze((await cluster.leader()).process.processId, history),
    () => freeze(anyApp().runner.pid, history),
  ];
  const everyone = ['sql', ...Object.keys(drivers)];
  for (const fault of Array(rounds)
    .fill(sampleOf('RUN_FAULTS', faults, 2))
    .flat()) {
    await history.untilMore(...everyone);
    await pause(random.int(0, 300));
    await fault();
  }
  await history.untilMore(...everyone, 'vacuum', 'spill', 'savepoint', 'rollback', 'error 13');
}

async function check(t: Test, cluster: TestCluster, { inDoubt, stored }: History) {
  const file = join(await temporaryDirectory(t), 'dump.db');
  t.match(await dqlited(['dump', '--servers', cluster.addresses.join(), 'app', file]), { code: 0 });
  t.equal(sqlite(file, 'PRAGMA integrity_check'), 'ok\n');
  const rows = JSON.parse(sqlite(file, '.mode json', 'SELECT * FROM entries ORDER BY n'));
  const ids = rows.map(({ id }) => id).filter((id) => !inDoubt.has(id));
  t.strictSame(ids.sort(), [...stored.keys()].sort(), 'each success is stored once, nothing else');
  const misplaced = rows.filter(({ id, n }, at) => n !== at + 1 || n !== (stored.get(id) ?? n));
  t.strictSame(misplaced, [], 'each transaction has seen all earlier ones');
}

for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
  t.test(`seed ${seed}`, async (t) => {
    const limits = ['--idle-transaction-timeout', '1500', '--max-transaction-pages', '300'];
    const cluster = await TestCluster.of(t, 3, limits);
    const flags = ['--timeout', '5min', '--page-cache', '1MiB', '--write-buffer', '1MiB'];
    const apps: Application[] = [];
    for (const driver of Object.values(drivers)) {
      const app = await Application.start(t, cluster.addresses, { driver, flags });
      await app.run('PRAGMA cache_size=10', 'PRAGMA busy_timeout=5000');
      apps.push(app);
    }
    const versions = await Promise.all(apps.map((app) => app.value('SELECT sqlite_version()')));
    t.equal(new Set(versions).size, 3, `SQLite ${versions.join(', ')}`);

    const database = await connect({ servers: cluster.addresses, database: 'app' });
    t.teardown(() => database.close());
    await database.exec(`CREATE TABLE entries (id, n); CREATE INDEX by_id ON entries (id);
      CREATE TABLE counter AS SELECT 0 AS n; CREATE TABLE bulk AS SELECT NULL AS v;
      CREATE TRIGGER counts AFTER INSERT ON entries BEGIN UPDATE counter SET n = n + 1; END`);

    const history = new History();
    const tasks = [
      ...Object.keys(drivers).map((name, at) =>
        runApplication(apps[at], name, seededRandom(10 * seed + at + 1), history),
      ),
      runSqlClient(database, history),
      injectFaults(cluster, apps, seededRandom(10 * seed), history),
    ];
    await Promise.race(tasks).finally(() => {
      history.isOver = true;
    });
    await Promise.all(tasks);
    t.comment(JSON.stringify(history.counts));
    await check(t, cluster, history);
  });
}
