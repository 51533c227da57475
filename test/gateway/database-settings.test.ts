import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { decodeCommand, encodeFrames } from '../../src/protocol/commands.ts';
import { pagesOfSettings, readSettings } from '../../src/replica/settings-file.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { frame, request, text, uint64 } from '../support/wire.ts';
import { type Client, Harness, show } from './harness.ts';

const defaults = {
  transactions: 'locking',
  changes: false,
  ids: 'ordered',
  foreignKeys: 'auto',
  quotedStrings: 'auto',
  maxBytes: undefined,
  maxConnections: undefined,
  statementTimeoutMs: undefined,
  access: 'read-write',
};
const drop = 'BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT';

const change = (...texts: string[]) =>
  frame(18, Buffer.concat([uint64(0), ...texts.map((one) => text(one))]), 131);

function pagesOf(fixture: string) {
  const file = readFileSync(
    join(import.meta.dirname, `../fixtures/database-settings/${fixture}.sqlite`),
  );
  return [1, 2].map((number) => ({
    number,
    content: file.subarray((number - 1) * 4096, number * 4096),
  }));
}

/** Creates a leader with a database `app` whose change feed is enabled. */
async function leaderWithSetting(options = {}): Promise<{ harness: Harness; client: Client }> {
  const harness = new Harness(options);
  const client = await harness.open('app');
  await client.exec('CREATE TABLE t(x)');
  client.send(change('app', 'changes', 'on'));
  await client.expect('settings');
  return { harness, client };
}

t.test('native SQLite finds every row of the file, at each depth of its tree', async (t) => {
  const file = join(await temporaryDirectory(t), 'settings.db');
  // Seven rows with a name of this length fill a page.
  const nameOf = (i: number) => `\xc3\xa9${i}`.padEnd(504, '.');
  for (const count of [0, 1, 7, 8, 2100, 2101, 5000]) {
    const rows = new Map(
      Array.from({ length: count }, (_, i) => [nameOf(i), new Map([['changes', 'on']])]),
    );
    const pages = pagesOfSettings(rows).map(({ content }) => content);
    writeFileSync(file, Buffer.concat(pages));
    const found = sqlite(
      file,
      'PRAGMA integrity_check',
      'PRAGMA user_version',
      "SELECT count(DISTINCT database) FROM settings WHERE database LIKE 'é%' AND name = 'changes' AND value = 'on'",
    );
    t.equal(found, `ok\n3\n${count}\n`);
    t.strictSame(
      [...readSettings((page) => pages[page - 1]).keys()].sort(),
      [...rows.keys()].sort(),
    );
  }
});

t.test('settings in format 1 are read', async (t) => {
  const pages = pagesOf('format-1');
  const { consensus, machine } = new Harness({ following: true });
  for (const name of ['app', '.dqlited-settings'])
    consensus.commitForeign(encodeFrames(name, pages));
  t.strictSame(machine.settings.of('app'), {
    ...defaults,
    transactions: 'concurrent',
    changes: true,
  });
  t.strictSame(machine.settings.of('other'), defaults, 'rows of a database that does not exist');
});

t.test('the stored rule for double-quoted strings and its mark are read', async (t) => {
  const pages = pagesOf('quoted-strings');
  const { consensus, machine } = new Harness({ following: true });
  t.notOk(machine.settings.hasExaminedStrings);
  for (const name of ['app', '.dqlited-settings'])
    consensus.commitForeign(encodeFrames(name, pages));
  t.ok(machine.settings.hasExaminedStrings);
  t.strictSame(machine.settings.of('app'), { ...defaults, quotedStrings: 'on' });
  t.strictSame(machine.settings.defaults, defaults);
});

t.test('stored defaults apply to the databases that have no value of their own', async (t) => {
  const pages = pagesOf('defaults');
  const { consensus, machine } = new Harness({ following: true });
  for (const name of ['app', 'plain', '.dqlited-settings'])
    consensus.commitForeign(encodeFrames(name, pages));
  const inherited = { ...defaults, transactions: 'concurrent', changes: true };
  t.strictSame(machine.settings.of('plain'), inherited);
  t.strictSame(machine.settings.of('app'), { ...inherited, transactions: 'locking' });
  t.strictSame(machine.settings.of('new'), { ...inherited, changes: false });
  t.strictSame(machine.settings.of('.dqlited-settings'), defaults);
});

t.test('a setting holds, and is acknowledged, when its entry is committed', async (t) => {
  const { harness, client } = await leaderWithSetting();
  const { consensus, machine } = harness;
  consensus.committing = false;
  client.send(change('app', 'transactions', 'concurrent'));
  const second = harness.connect();
  second.send(change('app', 'transactions', 'concurrent'));
  t.strictSame([await client.next(), await second.next()], [undefined, undefined]);
  t.strictSame(machine.settings.of('app'), { ...defaults, changes: true });
  consensus.commit();
  await Promise.all([client.expect('settings'), second.expect('settings')]);
  t.strictSame(machine.settings.of('app'), {
    ...defaults,
    transactions: 'concurrent',
    changes: true,
  });

  client.send(change('app', 'changes', 'off'));
  await harness.settle();
  consensus.loseLeadership();
  t.match(show(await client.next()), /^failure 10506/);
  t.equal(machine.settings.of('app').changes, true);
});

t.test('a follower has the settings of each entry, also within one batch', async (t) => {
  const { harness, client } = await leaderWithSetting();
  client.send(change('app', 'changes', 'off'), change('app', 'transactions', 'concurrent'));
  await harness.settle();
  const follower = new Harness({ following: true });
  const batch = harness.consensus.proposed.map((one) => follower.consensus.entry(one, undefined));
  const seen = [];
  // The state machine pulls each entry only after it has applied the previous one, so this
  // generator sees the settings after every entry.
  function* entries() {
    for (const pair of batch.entries()) {
      yield pair;
      const { changes, transactions } = follower.machine.settings.of('app');
      seen.push(`${transactions} ${changes}`);
    }
  }
  follower.machine.apply(Object.assign([...batch], { entries }));
  t.strictSame(seen, ['locking false', 'locking true', 'locking false', 'concurrent false']);
});

t.test('a new database does not inherit the settings of a dropped one', async (t) => {
  for (const removalIsLost of [false, true]) {
    const { harness, client } = await leaderWithSetting();
    const { consensus, machine } = harness;
    consensus.committing = false;
    await client.exec(drop);
    const names = consensus.proposed.slice(-2).map((command) => decodeCommand(command).name);
    t.strictSame(names, ['app', '.dqlited-settings']);
    const late = harness.connect();
    late.send(change('app', 'transactions', 'concurrent'));
    t.match(show(await late.next()), /^failure 1002/, 'too late for a setting');
    consensus.commit(removalIsLost ? 1 : 2);
    t.strictSame(machine.settings.of('app'), defaults);
    consensus.loseLeadership();
    consensus.lead();
    await (await harness.open('app')).exec('CREATE TABLE u(x)');
    while (consensus.waiting.length > 0) {
      consensus.commit(1);
      t.strictSame(machine.settings.of('app'), defaults);
    }
    t.ok(machine.replicas.get('app')?.replicated);
  }
});

t.test('clients cannot reach the database of the settings, and it takes no place', async (t) => {
  const { harness } = await leaderWithSetting({ machineLimits: { maxDatabases: 2 } });
  const refusals = [
    [request.open('.dqlited-settings'), /^failure 14 this name is reserved/],
    [request.dump('.dqlited-settings'), /^failure 1002/],
    [change('.dqlited-settings', 'changes', 'on'), /^failure 1002/],
    [change('nothing', 'changes', 'on'), /^failure 1002/],
    [change('app', 'changes', 'perhaps'), /^failure 1 .*changes is off or on/],
    [change('app', 'max-connections', '0'), /^failure 1 .*unlimited or a number of at least 1/],
    [change('app', 'max-connections', 'N'), /^failure 1 .*unlimited or a number of at least 1/],
    [change('app', 'statement-timeout', '5'), /^failure 1 .*with its unit/],
    [change('app', 'statement-timeout', '25h'), /^failure 1 .*from 1ms to 24h/],
    [
      change('app', 'constructor', 'on'),
      /^failure 1 .*transactions, changes, ids, foreign-keys, double-quoted-strings, max-size, max-connections, statement-timeout and access/,
    ],
  ];
  for (const [message, refusal] of refusals) {
    const client = harness.connect();
    t.match(await client.ask(message), refusal);
  }
  t.match(await (await harness.open('second')).exec('CREATE TABLE t(x)'), /^result/);
});

t.test(
  "a user's database with the reserved name stays the user's until it is dropped",
  async (t) => {
    const name = '.dqlited-settings';
    const file = join(await temporaryDirectory(t), 'old.db');
    sqlite(file, "CREATE TABLE notes (a, b, c); INSERT INTO notes VALUES ('app', 'changes', 'on')");
    const bytes = readFileSync(file);
    const pages = [1, 2].map((number) => ({
      number,
      content: bytes.subarray((number - 1) * 4096, number * 4096),
    }));
    const harness = new Harness();
    const { machine } = harness;
    // Create the database directly from these pages, which is the state that applying an older
    // release's log would leave.
    const replica = machine.open(name);
    replica.applyRemote(pages);
    const app = await harness.open('app');
    await app.exec('CREATE TABLE t(x)');
    t.strictSame(machine.settings.of('app'), defaults, 'its rows are not taken for settings');
    t.ok([...machine.visibleReplicas()].some(({ database }) => database.name === name));
    t.match(await app.ask(change('app', 'changes', 'on')), /^failure 14 .*database rename/);
    const old = await harness.open(name);
    await old.exec('INSERT INTO notes VALUES (1, 2, 3)');
    await old.exec(drop);
    app.send(change('app', 'changes', 'on'));
    await app.expect('settings');
    t.equal(machine.settings.of('app').changes, true);
    t.notOk([...machine.visibleReplicas()].some(({ database }) => database.name === name));
  },
);
