import t, { type Test } from 'tap';
import { DqliteError } from '../../../src/base/errors.ts';
import type { Index, Instant, ServerId } from '../../../src/base/ids.ts';
import type { Logger } from '../../../src/base/logger.ts';
import { AppendTimes } from '../../../src/cluster/consensus/append-times.ts';
import type { RaftNodeStatus } from '../../../src/cluster/consensus/raft-node.ts';
import { DiskHealth, quickerVoter } from '../../../src/cluster/members/leading/disk-health.ts';
import type { Transition } from '../../../src/raft/events.ts';
import type { PeerStatus, RaftStatus } from '../../../src/raft/status.ts';
import { VirtualClock } from '../../suites/sim/virtual-clock.ts';

const electionTimeoutMs = 3000;
const now = 100_000 as Instant;

function peer(
  id: number,
  responseMs: number | undefined,
  rest: Partial<PeerStatus> = {},
): PeerStatus {
  return {
    id: BigInt(id) as ServerId,
    address: `${id}:9001`,
    role: 'voter',
    state: 'pipeline',
    match: 5000 as Index,
    next: 5001 as Index,
    heardAt: now,
    followedAt: now,
    lostEntries: false,
    isWitness: false,
    responseMs,
    lacksSpace: false,
    ...rest,
  };
}

function leader(...peers: PeerStatus[]): RaftStatus {
  return { commitIndex: 5000, peers } as unknown as RaftStatus;
}

function chosen(raft: RaftStatus, appendMs: number | undefined): number | undefined {
  const found = quickerVoter(raft, appendMs, now, electionTimeoutMs)?.id;
  return found === undefined ? undefined : Number(found);
}

t.test('a voter is quicker when it responds in a quarter of the time of an append here', (t) => {
  const raft = leader(peer(2, 2), peer(3, 1.5));
  t.equal(chosen(raft, 20), 3, 'the quickest of several');
  t.equal(chosen(raft, 7), 3);
  t.equal(chosen(raft, 5.9), undefined, 'less than four times as slow');
  t.equal(chosen(leader(peer(2, 0.1), peer(3, 0.1)), 4.9), undefined, 'less than 5 ms');
  t.equal(chosen(leader(peer(2, 30), peer(3, 30)), 40), undefined, 'all disks are slow');
  t.equal(chosen(raft, undefined), undefined, 'there was no append yet');
  t.equal(chosen(leader(), 1000), undefined, 'there is no other server');
  t.end();
});

t.test('a successor is a voter that responds and has nearly all committed entries', (t) => {
  const unfit: readonly [string, Partial<PeerStatus>][] = [
    ['a standby', { role: 'standby' }],
    ['a voter that is being probed', { state: 'probe' }],
    ['a voter that receives a snapshot', { state: 'snapshot' }],
    ['a voter that does not answer', { heardAt: (now - electionTimeoutMs) as Instant }],
    ['a voter that lacks many entries', { match: 3000 as Index }],
    ['a voter that has acknowledged no entry of this leader', { responseMs: undefined }],
    ['a voter with a full disk', { lacksSpace: true }],
  ];
  for (const [what, rest] of unfit) {
    t.equal(chosen(leader(peer(2, 0.2, rest)), 50), undefined, what);
    t.equal(chosen(leader(peer(2, 0.2, rest), peer(3, 1)), 50), 3, `not ${what}`);
  }
  t.end();
});

/**
 * Creates a leader whose disk is monitored. The test sets the latencies of its disk and its
 * followers, and advances the clock.
 */
function watched(t: Test, slowForMs = 5000) {
  const clock = new VirtualClock();
  const world = {
    appendMs: 0.5,
    /** Whether clients are writing, in which case each latency measurement differs slightly. */
    writes: true,
    responseMs: 0.5,
    leads: true,
    fails: false,
    transfers: [] as number[],
    lines: [] as string[],
    pass: (ms: number) => clock.elapse(ms),
  };
  let differenceMs = 0;
  const health = new DiskHealth({
    slowForMs,
    electionTimeoutMs,
    clock,
    consensus: {
      get latest() {
        const state = world.leads ? 'leader' : 'follower';
        return { state, ready: world.leads, transferring: false } as unknown as Transition;
      },
      transfer: async (to) => {
        world.transfers.push(Number(to));
        if (world.fails) throw DqliteError.of('transferFailed');
        world.leads = false;
      },
    },
    status: async () => {
      const heardAt = clock.now();
      const raft = leader(peer(2, world.responseMs, { heardAt }), peer(3, 90, { heardAt }));
      if (world.writes) differenceMs += 1e-6;
      return { raft, appendMs: world.appendMs + differenceMs } as unknown as RaftNodeStatus;
    },
    logger: {
      warn: (_fields: unknown, text: string) => world.lines.push(text),
    } as unknown as Logger,
  });
  const running = health.run();
  t.teardown(async () => {
    health.stop();
    await running;
  });
  return world;
}

t.test('leadership moves when the disk has been slow for the whole time', async (t) => {
  const world = watched(t);
  await world.pass(60_000);
  t.same(world.transfers, [], 'the disk is fast');
  world.appendMs = 20;
  await world.pass(3900);
  t.same(world.transfers, [], 'the disk was slow for less than five seconds');
  await world.pass(1100);
  t.same(world.transfers, [2]);
  t.match(world.lines, [/the disk of this server is slow/]);
  await world.pass(600_000);
  t.same(world.transfers, [2], 'a follower has no leadership to hand over');
});

t.test('leadership stays when nothing is written after some slow appends', async (t) => {
  const world = watched(t);
  world.appendMs = 50;
  await world.pass(2000);
  world.writes = false;
  await world.pass(60_000);
  t.same(world.transfers, []);
});

t.test('leadership stays when the disk is slow only for moments', async (t) => {
  const world = watched(t);
  for (let moment = 0; moment < 20; moment++) {
    world.appendMs = 50;
    await world.pass(4000);
    world.appendMs = 0.5;
    await world.pass(1000);
  }
  t.same(world.transfers, []);
});

t.test('after a failed handover the server does not try again for a minute', async (t) => {
  const world = watched(t);
  world.fails = true;
  world.appendMs = 20;
  await world.pass(5000);
  t.same(world.transfers, [2]);
  await world.pass(59_000);
  t.same(world.transfers, [2]);
  world.fails = false;
  await world.pass(10_000);
  t.same(world.transfers, [2, 2]);
});

t.test('a server that leads again within a minute after a handover keeps leadership', async (t) => {
  const world = watched(t);
  world.appendMs = 20;
  await world.pass(5000);
  world.leads = true;
  await world.pass(50_000);
  t.same(world.transfers, [2]);
});

t.test('with --slow-disk-handover 0 leadership stays on a slow disk', async (t) => {
  const world = watched(t, 0);
  world.appendMs = 1000;
  await world.pass(600_000);
  t.same(world.transfers, []);
});

t.test('an append that has not ended counts as soon as it is slower than the others', (t) => {
  const measured: number[] = [];
  const times = new AppendTimes((ms) => measured.push(ms));
  const at = (ms: number): Instant => ms as Instant;
  t.equal(times.milliseconds(at(0)), undefined);
  times.began(at(0));
  times.began(at(1));
  times.ended(at(2));
  t.equal(times.milliseconds(at(2)), 2);
  t.equal(times.milliseconds(at(5000)), 4999, 'the disk hangs');
  times.ended(at(5001));
  t.equal(times.milliseconds(at(9000)), 2 + (5000 - 2) / 8, 'smoothed');
  t.same(measured, [2, 5000]);
  t.end();
});

t.test('the typical append ignores a single stall, large writes and the distant past', (t) => {
  const times = new AppendTimes(() => {});
  let now = 0;
  const append = (ms: number, bytes = 100, count = 1) => {
    for (let i = 0; i < count; i++) times.began(now as Instant, bytes);
    now += ms;
    for (let i = 0; i < count; i++) times.ended(now as Instant);
    return times.typicalMs(now as Instant);
  };
  t.same([append(2000, 100, 9), append(1), append(1)], [undefined, 1, 1]);
  t.same([append(900, 1e7), append(900, 1e7), append(900, 1e7)], [1, 1, 1]);
  t.same([append(2000), append(2000)], [1, 2000]);
  t.equal(times.typicalMs((now + 60_000) as Instant), undefined);
  t.end();
});
