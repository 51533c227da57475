import t from 'tap';
import type { Index, Instant, ServerId } from '../../../src/base/ids.ts';
import type { Logger } from '../../../src/base/logger.ts';
import {
  FollowerMonitor,
  logsOfMembers,
} from '../../../src/cluster/members/view/follower-monitor.ts';
import type { PeerStatus, RaftStatus } from '../../../src/raft/status.ts';
import { VirtualClock } from '../../suites/sim/virtual-clock.ts';

const electionTimeoutMs = 3000;

function peer(id: number, rest: Partial<PeerStatus>): PeerStatus {
  return {
    id: BigInt(id) as ServerId,
    address: `${id}:9001`,
    role: 'voter',
    state: 'pipeline',
    match: 90 as Index,
    next: 91 as Index,
    heardAt: 0 as Instant,
    followedAt: 0 as Instant,
    lostEntries: false,
    isWitness: false,
    responseMs: 1,
    lacksSpace: false,
    respondsLikeC: false,
    lacksSnapshot: false,
    ...rest,
  };
}

function leader(...peers: PeerStatus[]): RaftStatus {
  const own = { id: 1n as ServerId, state: 'leader', lastIndex: 100, durableIndex: 100 };
  return { ...own, peers } as unknown as RaftStatus;
}

t.test('a member has a problem when its log makes no progress for three election timeouts', (t) => {
  const now = 100_000 as Instant;
  const [recently, longAgo] = [(now - 8900) as Instant, (now - 9000) as Instant];
  const problem = (rest: Partial<PeerStatus>): string | undefined =>
    logsOfMembers(leader(peer(2, rest)), now, electionTimeoutMs)[1]?.problem;
  const behind = { heardAt: now, followedAt: longAgo };
  t.equal(problem({ heardAt: now, followedAt: recently }), '');
  t.match(problem({ heardAt: longAgo, followedAt: longAgo }), /is not responding/);
  t.match(problem({ ...behind, lacksSpace: true }), /disk is full/);
  t.match(problem({ ...behind, state: 'snapshot', lacksSnapshot: true }), /receiving a snapshot/);
  for (const state of ['snapshot', 'probe'] as const) {
    const inC = { ...behind, state, respondsLikeC: true };
    t.match(problem({ ...inC, lacksSnapshot: true }), /C dqlite.* 500 MiB/, state);
  }
  t.match(problem({ ...behind, respondsLikeC: true }), /not appending/);
  t.match(problem(behind), /not appending/);

  const spare = peer(3, { state: 'idle', role: 'spare' });
  const numbers = { lastIndex: 90, lag: 10, answeredMs: 0, followedMs: 9000 };
  t.match(logsOfMembers(leader(peer(2, behind), spare), now, electionTimeoutMs), [
    { id: 1n, lastIndex: 100, lag: 0, problem: '' },
    { id: 2n, ...numbers },
  ]);
  t.equal(logsOfMembers(leader(peer(2, behind), spare), now, electionTimeoutMs).length, 2);
  t.end();
});

t.test(
  'the log has one line when a member stops following, and one when it follows again',
  async (t) => {
    const clock = new VirtualClock();
    const lines: string[] = [];
    const writer =
      (level: string) =>
      ({ server }: { server?: bigint }, text: string): void => {
        lines.push(`${level} ${server}: ${text}`);
      };
    let followedAt: Instant | undefined;
    const watch = new FollowerMonitor({
      electionTimeoutMs,
      clock,
      status: async () => {
        const now = clock.now();
        return leader(peer(2, { heardAt: now, followedAt: followedAt ?? now }));
      },
      logger: { warn: writer('warn'), info: writer('info') } as unknown as Logger,
    });
    const pass = (ms: number) => clock.elapse(ms);
    watch.start();
    await pass(60_000);
    t.same(lines, []);
    followedAt = clock.now();
    await pass(60_000);
    t.same(lines, ['warn 2: a member does not follow the log']);
    followedAt = undefined;
    await pass(60_000);
    t.same(lines.slice(1), ['info 2: the member follows the log again']);
    watch.stop();
  },
);
