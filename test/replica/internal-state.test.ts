import t from 'tap';
import { decodeCommand } from '../../src/protocol/commands.ts';
import { settingsDatabase } from '../../src/protocol/database-settings.ts';
import { leasesDatabase } from '../../src/protocol/internal-files.ts';
import { checkReserved } from '../../src/replica/internal-databases.ts';
import { pagesOfSettings } from '../../src/replica/settings-file.ts';
import { PageServer } from '../../src/run/server/page-server.ts';
import { headerPage, machineWithConsensus } from './state-support.ts';

const builtIn = {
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
const deletion = headerPage(0);
const claim = (id: string, state: string, databases: string[], silentAt = 0) => {
  return { id, state, databases, silentAt, name: 'job', durationMs: 5000, cluster: 'c' };
};

/** Creates a leader with the database `app`, and these rows in the settings. */
function leaderWith(rows: Record<string, Record<string, string>> = {}) {
  const server = machineWithConsensus();
  const stored = Object.entries(rows).map(([name, own]) => [name, new Map(Object.entries(own))]);
  if (stored.length > 0) server.receive(settingsDatabase, pagesOfSettings(new Map(stored)));
  server.receive('app');
  server.consensus.lead();
  const { settings } = server.machine;
  const { leases } = new PageServer(server.machine, server.clock);
  const own = (name: string) => Object.fromEntries(settings.ownValuesOf(name));
  const proposedNames = () => server.consensus.proposed.map((data) => decodeCommand(data).name);
  return { ...server, settings, leases, own, proposedNames };
}

t.test('own settings override the defaults, and apply only while the database exists', (t) => {
  const { machine, receive, consensus, settings } = leaderWith({
    '': { changes: 'on', ids: 'reserved' },
    app: { ids: 'ordered', 'foreign-keys': 'off' },
    gone: { transactions: 'concurrent' },
  });
  const defaults = { ...builtIn, changes: true, ids: 'reserved' };
  t.strictSame(settings.defaults, defaults);
  t.strictSame(settings.of('app'), { ...builtIn, changes: true, foreignKeys: 'off' });
  t.equal(settings.of('app'), settings.of('app'));
  t.match(settings.valuesOf('app'), { changes: 'on', ids: 'ordered', 'foreign-keys': 'off' });
  t.strictSame(settings.of('gone'), { ...defaults, changes: false });
  machine.open('gone');
  t.strictSame(settings.of('gone'), { ...defaults, changes: false });
  t.strictSame(settings.of(settingsDatabase), builtIn);
  consensus.loseLeadership();
  for (const name of ['plain', leasesDatabase]) {
    receive(name);
    t.strictSame(settings.of(name), defaults);
  }
  t.end();
});

t.test('a setting applies once committed, and only a change is logged', (t) => {
  const { consensus, own, proposedNames, settings } = leaderWith();
  settings.set('app', 'ids', 'default');
  settings.set('app', 'changes', 'on');
  settings.set('app', 'changes', 'on');
  settings.set('app', 'ids', 'reserved');
  t.strictSame([settings.of('app'), own('app')], [builtIn, {}]);
  consensus.commit();
  t.strictSame(settings.of('app'), { ...builtIn, changes: true, ids: 'reserved' });
  settings.set('app', 'changes', 'default');
  consensus.commit();
  t.strictSame(own('app'), { ids: 'reserved' });
  t.strictSame(proposedNames(), Array(3).fill(settingsDatabase));
  const numbers = consensus.proposed.map((data) => decodeCommand(data).pages.map((p) => p.number));
  t.strictSame(numbers, [[1, 2], [2], [2]], 'with only the pages that differ');
  t.end();
});

t.test('settings are deleted after a drop, and leftovers before a creation', (t) => {
  const on = { changes: 'on' };
  const { consensus, own, propose, proposedNames } = leaderWith({ app: on, gone: on, '': on });
  propose('app');
  propose('new');
  consensus.commit();
  t.strictSame([own('app'), proposedNames()], [on, ['app', 'new']]);
  propose('gone');
  consensus.commit();
  propose('app', deletion);
  consensus.commit();
  t.strictSame(proposedNames().slice(2), [settingsDatabase, 'gone', 'app', settingsDatabase]);
  propose('');
  consensus.commit();
  t.strictSame([own('app'), own('gone'), own('')], [{}, {}, on]);
  t.end();
});

t.test('only an existing database of a client that is not being dropped takes settings', (t) => {
  const { machine, propose, settings } = leaderWith({ app: { changes: 'on' } });
  machine.open('opened');
  const names = ['app', 'opened', 'absent', settingsDatabase];
  t.strictSame(
    names.filter((name) => settings.mayHaveSettings(name)),
    ['app'],
  );
  propose('app', deletion);
  t.notOk(settings.mayHaveSettings('app'));
  t.end();
});

t.test("an internal name is reserved unless a user's database has it", (t) => {
  const { consensus, machine, propose, receive } = machineWithConsensus();
  const isReserved = () => machine.settings.isReserved(leasesDatabase);
  t.strictSame([isReserved(), machine.settings.isReserved('app')], [true, false]);
  machine.open(leasesDatabase);
  t.doesNotThrow(() => checkReserved(machine, leasesDatabase));
  receive(leasesDatabase);
  t.throws(() => checkReserved(machine, leasesDatabase), { code: 'reservedDatabaseName' });
  consensus.lead();
  propose(leasesDatabase, deletion);
  t.ok(isReserved(), 'from the moment that its drop is proposed');
  t.end();
});

t.test('an internal database whose first write is lost does not stay open', (t) => {
  const { consensus, machine, settings } = leaderWith();
  settings.set('app', 'changes', 'on');
  consensus.loseLeadership();
  t.strictSame([...machine.replicas.keys()], ['app']);
  t.end();
});

t.test('held and revoked claims hold their databases, from when they are proposed', (t) => {
  const { consensus, leases } = leaderWith();
  const none = { claims: [], members: [], holders: new Map() };
  t.strictSame(leases.newest, none);
  const claims = [
    claim('a', 'held', ['x', 'y']),
    claim('b', 'revoked', ['z']),
    claim('c', 'standby', ['x', 'w']),
  ];
  leases.write({ claims, members: ['1'] });
  const holders = new Map([
    ['x', claims[0]],
    ['y', claims[0]],
    ['z', claims[1]],
  ]);
  t.strictSame([leases.newest, leases.committed], [{ claims, members: ['1'], holders }, none]);
  consensus.commit();
  t.equal(leases.committed, leases.newest);
  t.end();
});

t.test('a report of a silent holder is dated from when it was first applied', async (t) => {
  const { clock, consensus, leases } = leaderWith();
  const datesAfter = async (...silences: number[]) => {
    await clock.elapse(100);
    const claims = silences.map((silentAt, at) => claim(`${at}`, 'held', [`db${at}`], silentAt));
    leases.write({ claims, members: [] });
    consensus.commit();
    return claims.map((one) => leases.silenceReportedAt(one));
  };
  t.strictSame(await datesAfter(4, 0), [100, undefined]);
  t.strictSame(await datesAfter(4, 4), [100, 200]);
  t.strictSame(await datesAfter(9, 4), [300, 200]);
});
