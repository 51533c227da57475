import t from 'tap';
import { MismatchRepair } from '../../../src/cluster/members/integrity/mismatch-repair.ts';

const server = (id: number) => ({ id: BigInt(id), address: String(id), role: 'voter' });
const deltas = { isOn: true, snapshotIndex: 0, mismatchIndex: 0 };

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
