import t from 'tap';
import { DqliteError } from '../../../src/base/errors.ts';
import { ExpiredLeader } from '../../../src/cluster/members/leading/expired-leader.ts';
import { takeTurns } from '../../suites/sim/turns.ts';
import { VirtualClock } from '../../suites/sim/virtual-clock.ts';

/** Runs server 1 as the leader for a minute, and returns the targets of its transfers. */
async function transfersWith(voters: number, expired: number[], down: number[] = []) {
  const clock = new VirtualClock();
  const servers = Array.from({ length: voters }, (_, at) => ({
    id: BigInt(at + 1),
    address: String(at + 1),
    role: 'voter',
  }));
  const latest = { state: 'leader', transferring: false, configuration: { servers } };
  const targets = [];
  const transfer = async (id) => {
    targets.push(id ?? 'any');
    if (down.includes(Number(id))) throw DqliteError.of('notLeader');
    latest.state = 'follower';
  };
  new ExpiredLeader({
    self: 1n,
    consensus: { latest, transfer },
    hasExpired: () => expired.includes(1),
    presentsExpired: async (address) => expired.includes(Number(address)),
    clock,
    logger: { warn() {} },
  }).start();
  await takeTurns(() => clock.runNext(60_000));
  return targets;
}

t.test(
  'a leader whose certificate has expired hands over to a voter with a valid one',
  async (t) => {
    t.same(await transfersWith(3, []), []);
    t.same(await transfersWith(3, [2]), [], "a follower's certificate does not matter");
    t.same(await transfersWith(3, [1]), ['any']);
    t.same(await transfersWith(3, [1, 2]), [3n]);
    t.same(await transfersWith(5, [1, 2], [3]), [3n, 4n], 'a voter that is down is passed over');
    t.same(await transfersWith(3, [1, 2, 3]), [], 'no other voter would do better');
    t.same(await transfersWith(1, [1]), []);
  },
);
