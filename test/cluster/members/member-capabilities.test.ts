import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { MemberCapabilities } from '../../../src/cluster/members/view/member-capabilities.ts';
import { ownCapabilities } from '../../../src/protocol/capabilities.ts';
import { checkPageAccess } from '../../../src/run/server/member-checks.ts';
import { VirtualClock } from '../../suites/sim/virtual-clock.ts';

const server = (id: number) => ({ id: BigInt(id), address: String(id), role: 'voter' });

/** The reports of each kind of member. A C server has none. */
const reports = {
  current: { ...ownCapabilities, member: { deltas: { isOn: true, mismatchIndex: 0 } } },
  mismatched: { ...ownCapabilities, member: { deltas: { isOn: true, mismatchIndex: 7 } } },
  'deltas off': { ...ownCapabilities, member: { deltas: { isOn: false, mismatchIndex: 0 } } },
  starting: ownCapabilities,
  C: undefined,
};

/** Runs server 1 of a cluster. The other members are down until `after` gives them a kind. */
function setUp(count: number, state = 'follower', eventCount?) {
  const clock = new VirtualClock();
  const servers = Array.from({ length: count }, (_, at) => server(at + 1));
  const latest = { state, configuration: { servers } };
  const kinds = {};
  const features = { memberCapabilities: new Map() };
  const [asked, mismatches] = [[], []];
  const table = new MemberCapabilities({
    self: 1n,
    acceptsDeltas: true,
    clock,
    latest: () => latest,
    features,
    eventCount,
    onMismatch: (index) => mismatches.push(index),
    report: async (address) => {
      asked.push(address);
      if (kinds[address] === undefined) throw new Error('it is down');
      const report = reports[kinds[address]];
      return report && { id: BigInt(address), ...report };
    },
  });
  table.start();
  /** Changes members, and waits for the longest interval between polls. */
  const after = async (change: object) => {
    Object.assign(kinds, change);
    for (let second = 0; second < 11; second++) {
      await setImmediate();
      clock.advance(1000);
    }
    await setImmediate();
    return features;
  };
  return { after, asked, features, kinds, latest, mismatches, servers, table };
}

t.test('a server alone uses every feature', async (t) => {
  const { after, features } = setUp(1, 'leader');
  t.ok(features.takesParts);
  t.ok(features.takesDeltas());
  features.takesParts = false;
  t.ok((await after({})).takesParts, 'also after a failed attempt to add a member');
});

t.test('a quiet leader stops polling until something happens', async (t) => {
  let events = 0;
  const { after, asked } = setUp(2, 'leader', () => events);
  await after({ 2: 'current' });
  await after({});
  asked.length = 0;
  await after({});
  t.same(asked, []);
  events++;
  t.notOk((await after({ 2: 'deltas off' })).takesDeltas());
});

t.test('parts wait for the last member', async (t) => {
  const { after, features, servers, table } = setUp(3);
  t.notOk((await after({ 2: 'current' })).takesParts, 'one member does not answer');
  t.notOk((await after({ 3: 'C' })).takesParts, 'one member runs C dqlite');
  t.ok((await after({ 3: 'current' })).takesParts);
  t.ok((await after({ 2: undefined, 3: undefined })).takesParts, 'members that go down count');
  servers.push(server(4));
  table.raftStateChanged();
  t.notOk(features.takesParts, 'a new member has not answered yet');
});

t.test('only a member that has responded rules out dqlited run', async (t) => {
  const { after, features, servers, table } = setUp(3);
  const check = () => checkPageAccess(features, servers);
  await after({ 2: 'current' });
  t.doesNotThrow(check);
  await after({ 3: 'C' });
  t.throws(check, /upgrade 3/);
  await after({ 3: 'starting' });
  t.doesNotThrow(check);
  servers.pop();
  table.raftStateChanged();
  t.strictSame([...features.memberCapabilities.keys()], [1n, 2n], 'a former member is forgotten');
});

t.test('the leader writes deltas only while every member accepts them', async (t) => {
  const { after, asked, features, kinds, latest, mismatches, servers, table } = setUp(3);
  await after({ 2: 'current', 3: 'current' });
  asked.length = 0;
  await after({});
  t.strictSame(asked, [], 'a follower stops asking current members');
  latest.state = 'leader';
  kinds[3] = undefined;
  table.raftStateChanged();
  t.notOk(features.takesDeltas(), 'a new leader asks again first');
  t.ok((await after({})).takesDeltas(), 'it remembers a member that is down');
  t.ok((await after({ 3: 'starting' })).takesDeltas(), 'or is starting');
  for (const kind of ['deltas off', 'C']) {
    t.notOk((await after({ 3: kind })).takesDeltas(), kind);
    t.ok((await after({ 3: 'current' })).takesDeltas());
  }
  await after({ 3: 'mismatched' });
  t.equal(mismatches[0], 7);
  servers.push(server(4));
  t.notOk(features.takesDeltas(), 'a new member counts at once');
});
