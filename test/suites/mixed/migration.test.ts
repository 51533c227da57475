// Plan: long

import t, { type Test } from 'tap';
import { ciOnly } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import { cNodeMissing } from '../interop/c-node.ts';
import { type Load, startGoLoad, startOwnLoad } from './load.ts';
import { Operator } from './operator.ts';

// These tests start many processes, which is slow on a busy machine.
t.setTimeout(600_000);

/**
 * The maximum number of attempts. C dqlite 1.11 servers sometimes crash if they transfer leadership
 * while answering a query, even without dqlited in the cluster. The test is retried only after such
 * a crash.
 */
const attempts = 3;

t.test(
  'a cluster moves from C to dqlited and back under load, as docs/operations/migration.md says',
  { skip: cNodeMissing() ?? ciOnly.skip, timeout: 300_000 },
  async (t) => {
    t.teardown(killLoads);
    for (let attempt = 1; ; attempt++) {
      const operator = await Operator.ofCCluster(t);
      try {
        await migrate(t, operator);
        return;
      } catch (error) {
        const crash = operator.endedByItself('C');
        if (crash === undefined || attempt === attempts) throw error;
        t.comment(`attempt ${attempt}: ${crash}; the test starts again`);
        killLoads();
        await operator.stopAllBut([]);
      }
    }
  },
);

async function migrate(t: Test, operator: Operator): Promise<void> {
  const addresses = operator.addressesOf('export DQLITED_SERVERS=(.*)');

  const toDqlited = await startLoads(t, 'there', addresses);
  await operator.follow('Server by server', () => untilMoreWrites(toDqlited));
  await stopLoads(t, operator, toDqlited, 'C to dqlited');
  await operator.stopAllBut([11, 12, 13]);
  for (const [database, { rows }] of toDqlited) {
    t.same(await operator.lost(database, rows), [], `dqlited has ${rows} rows of ${database}`);
  }

  const toC = await startLoads(t, 'back', addresses);
  await operator.follow('Back to C servers', () => untilMoreWrites(toC));
  await stopLoads(t, operator, toC, 'dqlited to C');
  await operator.stopAllBut([1, 2, 3]);
  for (const [database, { rows }] of [...toDqlited, ...toC]) {
    t.same(await operator.lost(database, rows), [], `C has ${rows} rows of ${database}`);
  }
}

/**
 * The workloads by database. `rows` is the number of rows that a workload had written when it
 * stopped.
 */
type Loads = Map<string, { load: Load; rows: number }>;

/** The current attempt's workloads, which are killed when it ends. */
const started: Load[] = [];

function killLoads(): void {
  for (const load of started.splice(0)) load.kill();
}

async function startLoads(t: Test, phase: string, addresses: readonly string[]): Promise<Loads> {
  const loads: Loads = new Map();
  // Start the Go workload first. The first call of `startGoLoad` blocks this process while it
  // builds a Go program, which would stall a workload that was already running here.
  const go = await startGoLoad(`${phase}-go`, addresses);
  if (go === undefined) t.pass('the load of go-dqlite', { skip: 'go-load does not build' });
  else loads.set(`${phase}-go`, { load: go, rows: 0 });
  loads.set(`${phase}-own`, { load: await startOwnLoad(`${phase}-own`, addresses), rows: 0 });
  for (const { load } of loads.values()) started.push(load);
  return loads;
}

/** Ensures that every workload writes at each stage of the migration, however quick the commands are. */
async function untilMoreWrites(loads: Loads): Promise<void> {
  for (const [database, { load }] of loads) {
    const wanted = load.writes() + 10;
    await until(
      () => load.writes() >= wanted,
      () => `more writes to ${database}`,
    );
  }
}

async function stopLoads(t: Test, operator: Operator, loads: Loads, phase: string): Promise<void> {
  for (const [database, entry] of loads) {
    const { acknowledged, repeated, failed, wrong } = await entry.load.stop();
    t.equal(operator.endedByItself('dqlited'), undefined, 'no dqlited server crashed');
    if (operator.endedByItself('C') !== undefined) throw new Error('a C server crashed');
    entry.rows = acknowledged;
    t.same({ failed, wrong }, { failed: [], wrong: [] }, `${phase}: ${database}`);
    t.ok(acknowledged > 50, `${acknowledged} rows, ${repeated} writes refused with code 7`);
  }
}
