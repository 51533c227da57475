import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import type { ServerId } from '../../../src/base/ids.ts';
import { MemberFormats } from '../../../src/cluster/members/member-formats.ts';
import { knownFormats, type Report } from '../../../src/protocol/report.ts';
import type { Server } from '../../../src/raft/types.ts';
import { VirtualClock } from '../../sim/virtual-clock.ts';

const server = (id: number): Server => ({
  id: BigInt(id) as ServerId,
  address: `host${id}`,
  role: 'voter',
});

/**
 * Sets up `MemberFormats` for a cluster of `count` servers. `members` maps each address to the
 * storage format version that the member reports, or to undefined for an older release that reports
 * none. Members that are not in the map do not respond.
 */
function setUp(members: Map<string, number | undefined>, count: number) {
  const clock = new VirtualClock();
  const world = { servers: Array.from({ length: count }, (_, at) => server(at + 1)), all: false };
  const formats = new MemberFormats({
    self: server(1).id,
    clock,
    configuration: () => world,
    report: async (address): Promise<Report> => {
      if (!members.has(address)) throw new Error('it is not responding');
      const { id } = world.servers.find((one) => one.address === address) ?? server(0);
      return { id, address, version: '', state: 'member', formats: members.get(address) };
    },
    onFormatsKnown: (all) => {
      world.all = all;
    },
  });
  formats.start();
  /** Advances the clock, and lets all members respond. */
  const pass = async (durationMs: number): Promise<void> => {
    const end = clock.now() + durationMs;
    while (clock.runNext(end));
    await setImmediate();
  };
  return { formats, pass, world };
}

t.test('a server alone knows its own formats', (t) => {
  t.ok(setUp(new Map(), 1).world.all);
  t.end();
});

t.test('new formats wait for the last member', async (t) => {
  const members = new Map<string, number | undefined>([['host2', knownFormats]]);
  const { formats, pass, world } = setUp(members, 3);
  await pass(0);
  t.notOk(world.all, 'one member does not answer');
  members.set('host3', undefined);
  await pass(10_000);
  t.notOk(world.all, 'one member has an older version');
  members.set('host3', knownFormats);
  await pass(10_000);
  t.ok(world.all);
  members.clear();
  formats.raftStateChanged();
  t.ok(world.all, 'a member that goes away later knows them, too');
  world.servers.push(server(4));
  formats.raftStateChanged();
  t.notOk(world.all, 'a new member has not answered yet');
  formats.stop();
});
