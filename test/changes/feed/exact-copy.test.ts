// Plan: long

import { join } from 'node:path';
import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { errorLines, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { lastingPort } from '../../support/server-process.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { SqlConnection, WireFailure } from '../../support/sql-connection.ts';
import { randomProgram } from '../diff/program.ts';
import { ExactCopies } from './exact-copies.ts';
import { migratedNames, randomMigrations } from './migrations.ts';
import { switchFeed } from './subscriber.ts';

t.setTimeout(1_800_000);

const firstSeed = testSeed;
const seeds = numberSetting('COPY_SEEDS', { short: 1, full: 1, nightly: 100 });
const checkpoints = 4;
const stepsPerCheckpoint = 12;

const port = await lastingPort();
const address = `127.0.0.1:${port}`;
const server = await startDaemon({ directory: join(await temporaryDirectory(t), 'data'), port });
t.teardown(() => server.kill());

/**
 * Most seeds run ORM migrations. The rest run random transactions on tables with unusual
 * definitions.
 */
function programOf(seed: number, random: ReturnType<typeof seededRandom>) {
  if (seed % 4 !== 0) return { ...randomMigrations(random), names: migratedNames };
  const [start, ...steps] = randomProgram(random, 100).steps.filter(Array.isArray);
  const names = ['t', 'u', 'w', 'parent', 'größe 表', 'search', 'fresh', 'v'];
  return { start, next: () => steps.shift(), names };
}

async function run(connection: SqlConnection, statements: readonly string[]): Promise<void> {
  for (const statement of statements) {
    await connection.exec(statement).catch((error: unknown) => {
      if (!(error instanceof WireFailure)) throw error;
    });
  }
}

for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
  t.test(`a consumer that follows the manual has an exact copy (TEST_SEED=${seed})`, async (t) => {
    const random = seededRandom(seed);
    const directory = await temporaryDirectory(t);
    const database = `copied${seed}`;
    const { start, next, names } = programOf(seed, random);
    const connection = await SqlConnection.open(port, database);
    connection.timeoutMs = 60_000;
    t.teardown(() => connection.close());
    await run(connection, ['PRAGMA foreign_keys=OFF', 'CREATE TABLE checkpoints (n)', ...start]);
    await switchFeed(address, database);

    const copies = new ExactCopies(t, database, [address], directory, seed);
    await copies.add();
    await copies.add([names[0]]);
    for (let count = 0; count < 3; count++) await copies.addRandom(names);
    for (let n = 1; n <= checkpoints; n++) {
      for (let step = 0; step < stepsPerCheckpoint; step++) await run(connection, next());
      if (n === 2) await run(connection, ['VACUUM']);
      await connection.exec(`INSERT INTO checkpoints VALUES (${n})`);
      await copies.dump(n);
      if (n === 2) await (seed % 2 === 0 ? copies.addRandom(names) : copies.add());
    }
    t.strictSame(
      await copies.compare(checkpoints),
      [...Array(5).fill(checkpoints), checkpoints - 1],
      `every copy equals each dump, after ${copies.alters} alters`,
    );
    t.strictSame(errorLines(server), []);
  });
}
