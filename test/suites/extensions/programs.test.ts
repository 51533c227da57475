// Plan: long, downloads

/**
 * Generated programs on the modules of `sqlite-full`, which keep state per connection. Several
 * sessions take turns, statements move between threads, and uncommitted batches are rolled back.
 * Every outcome must be that of native SQLite, on one connection that sees only the kept writes.
 */
import { join } from 'node:path';
import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { definitionsOf } from '../../../src/sql-extensions/user/definitions.ts';
import { Harness } from '../../gateway/harness.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { foreignCode } from '../../support/engines.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { application, noNative, startNative } from './native.ts';
import { checks, readOf, schema, writeOf } from './workload.ts';

const seeds = numberSetting('MODULE_SEEDS', { short: 3, full: 3, nightly: 200 });
const turnsPerProgram = numberSetting('MODULE_TURNS', { short: 15, full: 15, nightly: 40 });

/** Returns one session's next statements, which leave no transaction open. */
function turnOf(random): string[] {
  const statement = () => (random.int(1, 3) === 1 ? readOf(random) : writeOf(random));
  const some = () => Array.from({ length: random.int(1, 3) }, statement);
  const pick = (...items) => items[random.int(0, items.length - 1)];
  if (random.int(1, 2) === 1) return [statement()];
  const inner = pick([], ['SAVEPOINT s', ...some(), pick('ROLLBACK TO s', 'RELEASE s'), ...some()]);
  const begin = pick('BEGIN', 'BEGIN IMMEDIATE', 'BEGIN CONCURRENT');
  return [begin, ...some(), ...inner, pick('COMMIT', 'COMMIT', 'ROLLBACK')];
}

t.test('programs do what they do in SQLite', { skip: noNative, timeout: 3_600_000 }, async (t) => {
  const native = startNative(t);
  const directory = await temporaryDirectory(t);
  const definitions = await definitionsOf((await import(application)).default);
  const foreign = foreignCode('sqlite-full', definitions);
  const counts = { statements: 0, failures: 0, lostBatches: 0 };

  const runProgram = async (seed: number): Promise<string | undefined> => {
    const random = seededRandom(seed);
    const moving = ['long', 'some', 'all', 'some'][seed % 4];
    const harness = new Harness({
      foreign: seed % 3 === 0 ? { ...foreign, kind: 'stateful' } : foreign,
      moving,
      maxThreads: 2,
    });
    const { consensus } = harness;
    const openAll = () => Promise.all([1, 2, 3].map(() => harness.open()));
    let sessions = await openAll();
    const history: string[] = [];
    const differs = async (at: number, sql: string): Promise<boolean> => {
      const expected = await native(join(directory, `${seed}.db`), sql.replace(' CONCURRENT', ''));
      const wanted =
        expected.error ?? expected.rows.map((row) => row.map(String).join('|')).join(' ');
      const got = (await sessions[at].query(sql).catch(String)).replace(/^failure \d+ /, '');
      history.push(`${at}: ${sql}`);
      counts.statements++;
      if (expected.error !== undefined) counts.failures++;
      if (got !== wanted) history.push(`expected ${wanted}\nbut got  ${got}`);
      return got !== wanted;
    };
    const loseBatch = async (): Promise<void> => {
      consensus.committing = false;
      const lost = sessions.map(() => writeOf(random));
      await Promise.all(sessions.map((session, at) => session.exec(lost[at])));
      if (consensus.waiting.length > 0) counts.lostBatches++;
      history.push(...lost.map((sql) => `lost: ${sql}`));
      consensus.loseLeadership();
      await harness.settle();
      consensus.committing = true;
      consensus.lead();
      await harness.settle();
      sessions = await openAll();
    };
    const turns = Array.from({ length: turnsPerProgram }, () => turnOf(random));
    for (const turn of [schema, ...turns, checks]) {
      const at = random.int(0, sessions.length - 1);
      for (const sql of turn) if (await differs(at, sql)) return history.join('\n');
      if (random.int(1, 8) === 1) await loseBatch();
    }
    return harness.engineFailures.length > 0 ? String(harness.engineFailures[0].cause) : undefined;
  };

  for (let seed = testSeed; seed < testSeed + seeds; seed++) {
    const problem = await runProgram(seed);
    if (problem === undefined) continue;
    t.comment(problem);
    return t.fail(`TEST_SEED=${seed} MODULE_SEEDS=1 differs`);
  }
  t.comment(`told: ${seeds} programs: ${JSON.stringify(counts)}`);
  t.ok(
    counts.lostBatches > 0 && counts.failures > 0,
    'some batches are lost, some statements fail',
  );
});
