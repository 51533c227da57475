import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { DeltaAgreement } from '../../../src/cluster/members/delta-agreement.ts';
import { MismatchRepair } from '../../../src/cluster/members/mismatch-repair.ts';

const server = (id: number) => ({ id: BigInt(id), address: String(id), role: 'voter' });
const deltas = { isOn: true, areStored: true, snapshotIndex: 0, mismatchIndex: 0 };

t.test('the leader writes deltas only while every member accepts them', async (t) => {
  const responses = { 2: 'on', 3: 'old' };
  const latest = { state: 'follower', configuration: { servers: [1, 2, 3].map(server) } };
  let now = 0;
  const agreement = new DeltaAgreement({
    self: 1n,
    isOn: true,
    clock: { now: () => now },
    latest: () => latest,
    onMismatch: () => {},
    report: async (address) => {
      const response = responses[address] ?? 'down';
      if (response === 'down') throw new Error('it is down');
      if (response === 'C') return undefined;
      const member = response === 'old' ? {} : { deltas: { ...deltas, isOn: response === 'on' } };
      return { id: BigInt(address), member };
    },
  });
  const after = async (change: object): Promise<boolean> => {
    Object.assign(responses, change);
    now += 10_000;
    agreement.poll();
    await setImmediate();
    return agreement.isUnanimous;
  };
  await after({ 3: 'on' });
  latest.state = 'leader';
  responses[3] = 'down';
  agreement.poll();
  t.notOk(agreement.isUnanimous, 'a new leader asks again first');
  t.ok(await after({}), 'it remembers a member that is down');
  for (const response of ['off', 'old', 'C']) {
    t.notOk(await after({ 3: response }), response);
    t.ok(await after({ 3: 'on' }));
  }
  latest.configuration.servers.push(server(4));
  t.notOk(agreement.isUnanimous, 'a new member counts at once');
});

t.test(
  'servers with a mismatch start over one at a time, once the leader has a snapshot',
  async (t) => {
    const leader = { state: 'leader', deltas: { ...deltas } };
    const left: number[] = [];
    const repairs = [2, 3].map(
      (id) =>
        new MismatchRepair({
          self: BigInt(id),
          members: () => [1, 2, 3].map(server),
          startOver: async () => void left.push(id),
          report: async (address) => {
            const { isLeaving } = repairs[Number(address) - 2] ?? {};
            // Neither knows of the other's mismatch yet, which is the worst case.
            const follower = { state: 'follower', awaitsAdmission: isLeaving, deltas };
            return { id: BigInt(address), member: address === '1' ? leader : follower };
          },
        }),
    );
    const attemptBoth = () => Promise.all(repairs.map((repair) => repair.attempt(7)));
    await attemptBoth();
    t.strictSame(left, [], 'the leader would send the same delta again');
    leader.deltas.snapshotIndex = 7;
    await attemptBoth();
    t.ok(left.length <= 1, 'they do not count on each other');
    for (const repair of repairs) await repair.attempt(7);
    t.equal(left.length, 1, 'the second waits until the first has been admitted');
  },
);
