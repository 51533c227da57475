import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import type { Index } from '../../src/base/ids.ts';
import { usageDatabase } from '../../src/protocol/internal-files.ts';
import { parseUsageBatch, type UsageBatch } from '../../src/protocol/usage-batch.ts';
import { recordUsage } from '../../src/usage/record-usage.ts';
import { UnsentUsage } from '../../src/usage/unsent-usage.ts';
import { type Deliver, UsageSender } from '../../src/usage/usage-sender.ts';
import { headerPage, machineWithConsensus } from '../replica/state-support.ts';

const counts = { statements: 1, rowsReturned: 2, rowsChanged: 3, executionUs: 4 };
const deletion = headerPage(0);

function leaderWith(...names: string[]) {
  const server = machineWithConsensus();
  const { consensus, machine } = server;
  for (const name of names) server.receive(name);
  consensus.lead();
  const unsent = new UnsentUsage(machine, () => {});
  const appliedIndex = () => machine.appliedIndex;
  const deliver: Deliver = async (batch) => {
    const recorded = recordUsage(machine, batch);
    consensus.commit();
    await recorded;
  };
  return {
    ...server,
    deliver,
    sender: new UsageSender({ member: '2', run: 'a', unsent, appliedIndex }),
    use: (name: string) =>
      unsent.add({ name, lifetime: machine.open(name).lifetime }, counts, 0.004),
    statementsOf: (name: string) => machine.usage.countsOf(name, 'committed').statements,
    batchOf: (sequence: number, fields: Partial<UsageBatch> = {}): UsageBatch => {
      const entries = [{ database: 'app', index: appliedIndex(), ...counts }];
      return { member: '2', run: 'a', sequence, entries, ...fields };
    },
  };
}

t.test('totals are written and read as in format 1', async (t) => {
  const file = readFileSync(join(import.meta.dirname, '../fixtures/usage/format-1.sqlite'));
  const { batchOf, deliver, machine } = leaderWith('app');
  await deliver(batchOf(7));
  const { database } = machine.open(usageDatabase);
  const pages = [1, 2].map((number) => database.page(number, database.committed) as Uint8Array);
  t.ok(Buffer.concat(pages).equals(file));

  const reader = machineWithConsensus();
  const pageOf = (number: number) => file.subarray(4096 * (number - 1), 4096 * number);
  reader.receive(
    usageDatabase,
    [1, 2].map((number) => ({ number, content: pageOf(number) })),
  );
  t.strictSame(reader.machine.usage.countsOf('app', 'committed'), counts);
  t.ok(reader.machine.usage.includes(batchOf(7)));
});

t.test('a batch counts once, whether it or its acknowledgement is lost', async (t) => {
  const { batchOf, consensus, deliver, machine, sender, statementsOf, use } = leaderWith('app');
  use('app');
  await t.rejects(
    sender.sendAll((batch) => deliver(batch).then(() => Promise.reject(new Error()))),
  );
  use('app');
  await sender.sendAll(deliver);
  t.equal(statementsOf('app'), 2);

  use('app');
  const losing: Deliver = (batch) => {
    const recorded = recordUsage(machine, batch);
    consensus.loseLeadership();
    return recorded;
  };
  await t.rejects(sender.sendAll(losing), { code: 'leadershipLost' });
  t.strictSame([statementsOf('app'), sender.isDone], [2, false]);
  consensus.lead();
  await sender.sendAll(deliver);
  t.strictSame([statementsOf('app'), sender.isDone], [3, true]);

  for (const fields of [{}, { member: '3' }, { run: 'b' }]) await deliver(batchOf(1, fields));
  t.equal(statementsOf('app'), 5, 'another member and another run have their own numbers');
});

t.test('the next database of a name gets nothing of the previous one', async (t) => {
  const { batchOf, consensus, deliver, machine, propose, receive, sender, statementsOf, use } =
    leaderWith('app');
  await deliver(batchOf(1, { member: '3' }));
  const [early, late] = [batchOf(2, { member: '3' }), batchOf(3, { member: '3' })];
  use('app');
  propose('app', deletion);
  await deliver(early);
  t.equal(statementsOf('app'), 0, 'a batch that arrives before the drop is committed');
  propose('app');
  consensus.commit();
  await deliver(late);
  await sender.sendAll(deliver);
  t.equal(statementsOf('app'), 0, 'a member that has not seen the drop, and one that has');
  use('app');
  await sender.sendAll(deliver);
  t.strictSame(machine.usage.countsOf('app', 'committed'), counts);

  consensus.loseLeadership();
  receive('app', [deletion]);
  consensus.lead();
  propose('app');
  consensus.commit();
  t.equal(statementsOf('app'), 0, 'a leader that crashed before it had deleted the totals');
});

t.test('a drop that is lost in a failover leaves the totals', async (t) => {
  const { batchOf, consensus, deliver, propose, statementsOf } = leaderWith('app');
  await deliver(batchOf(1));
  propose('app', deletion);
  consensus.loseLeadership();
  consensus.lead();
  await deliver(batchOf(2));
  t.equal(statementsOf('app'), 2);
});

t.test('counts wait for their database, and those of an import go to its target', async (t) => {
  const { consensus, deliver, propose, sender, statementsOf, use } = leaderWith('app');
  use('new');
  t.ok(sender.isDone, 'a name that was merely opened keeps no timer running');
  propose('new');
  consensus.commit();
  for (const name of ['new', '.dqlited-import-app']) use(name);
  await sender.sendAll(deliver);
  t.strictSame(['new', 'app'].map(statementsOf), [2, 1]);
});

t.test('many databases go in small batches', async (t) => {
  const names = Array.from({ length: 3000 }, (_, at) => `tenant-${at}`);
  const { deliver, machine, sender, statementsOf, use } = leaderWith(...names);
  for (const name of names) use(name);
  await sender.sendAll(deliver);
  for (const name of names) use(name);
  const sizes: number[] = [];
  await sender.sendAll((batch) => {
    sizes.push(batch.entries.length);
    return deliver(batch);
  });
  t.strictSame(sizes, Array(15).fill(200));
  t.ok(names.every((name) => statementsOf(name) === 2));
  t.ok(machine.open(usageDatabase).database.committedPageCount < 100);
});

t.test('the totals overwrite no database', async (t) => {
  const taken = leaderWith('app', usageDatabase);
  await t.rejects(taken.deliver(taken.batchOf(1)), { code: 'reservedDatabaseName' });
});

t.test('a malformed batch is refused', (t) => {
  const entry = { database: 'app', index: 1 as Index, ...counts };
  const batch = { member: '2', run: 'a', sequence: 1, entries: [entry] };
  t.strictSame(parseUsageBatch(JSON.stringify(batch)), batch);
  const wrong = [
    { run: 'a b' },
    { sequence: 0.5 },
    { entries: [null] },
    { entries: [{ ...entry, statements: -1 }] },
    { entries: Array(201).fill(entry) },
  ];
  for (const text of ['', 'null', ...wrong.map((one) => JSON.stringify({ ...batch, ...one }))])
    t.throws(() => parseUsageBatch(text), { code: 'badUsageBatch' });
  t.end();
});
