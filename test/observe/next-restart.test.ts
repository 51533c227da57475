import t from 'tap';
import type { ClusterOverview, MemberOverview } from '../../src/observe/cluster-overview.ts';
import { nextRestart, previousRelease } from '../../src/observe/next-restart.ts';
import { lastRelease } from '../support/releases.ts';

const address = (id: number): string => `10.0.0.${id}:9001`;

/** Builds a healthy voter. */
function member(id: number, more: Partial<MemberOverview> = {}): MemberOverview {
  return {
    id: BigInt(id),
    address: address(id),
    role: 'voter',
    version: '1.9.0',
    answers: true,
    ...{
      isEmpty: false,
      state: 'follower',
      lag: 0,
      behindMs: undefined,
      problem: undefined,
      cannotReach: [],
    },
    ...more,
  };
}

const newer = { version: '1.10.0' };
const cServer = { version: undefined, state: undefined };

const cases: readonly {
  readonly name: string;
  readonly members: readonly MemberOverview[];
  /** By default, server 1 is the leader and one voter may fail. */
  readonly overview?: Partial<ClusterOverview>;
  readonly safe: boolean;
  readonly next: number | undefined;
  readonly reason: RegExp;
}[] = [
  {
    name: 'before an upgrade a follower is the first',
    members: [member(1), member(2), member(3)],
    safe: true,
    next: 2,
    reason: /^restart 10\.0\.0\.2:9001 next .*all servers run 1\.9\.0$/,
  },
  {
    name: 'the next one is the follower that is still old',
    members: [member(1), member(2, newer), member(3)],
    safe: true,
    next: 3,
    reason: /^restart 10\.0\.0\.3:9001 next \(voter\)$/,
  },
  {
    name: 'the leader is the last',
    members: [member(1), member(2, newer), member(3, newer)],
    safe: true,
    next: 1,
    reason: /the leader, which transfers leadership/,
  },
  {
    name: 'a release is newer than its candidate',
    members: [member(1), member(2, { version: '2.0.0' }), member(3, { version: '2.0.0-rc.1' })],
    overview: { leader: { id: 2n, address: address(2) } },
    safe: true,
    next: 1,
    reason: /^restart/,
  },
  {
    name: 'after a release, its candidate is old',
    members: [member(1, { version: '2.0.0' }), member(2, { version: '2.0.0-rc.1' })],
    safe: true,
    next: 2,
    reason: /^restart/,
  },
  {
    name: 'members that tell no version come after the other old ones',
    members: [member(1, newer), member(2, cServer), member(3)],
    safe: true,
    next: 3,
    reason: /^restart/,
  },
  {
    name: 'under a leader that tells no version, the follower that tells none is next',
    members: [
      member(1, { ...cServer, lag: undefined }),
      member(2, newer),
      member(3, { ...cServer, lag: undefined }),
    ],
    safe: true,
    next: 3,
    reason: /^restart \S+ next \(voter\); it reports no version, like C dqlite$/,
  },
  {
    name: 'the operator learns of a voter whose log nobody knows',
    members: [1, 2, 3].map((id) => member(id, { ...cServer, lag: undefined })),
    safe: true,
    next: 2,
    reason: /; 10\.0\.0\.3:9001 is reachable, but it is unknown whether it has the whole log$/,
  },
  {
    name: 'a server that does not answer comes first, also when a majority would be left',
    members: [member(1), member(2), member(3), member(4), member(5, { answers: false })],
    safe: false,
    next: 2,
    reason:
      /^10\.0\.0\.5:9001 is not responding: start it first, or check the network if it is running$/,
  },
  {
    name: 'without a leader nothing is restarted',
    members: [member(1), member(2), member(3)],
    overview: { leader: undefined, survives: undefined },
    safe: false,
    next: 1,
    reason: /^there is no leader/,
  },
  {
    name: 'a server that was just restarted must have the log first',
    members: [member(1), member(2, { ...newer, lag: 5000 }), member(3)],
    safe: false,
    next: 3,
    reason: /^10\.0\.0\.2:9001 is still 5000 log entries behind/,
  },
  {
    name: 'a member whose log does not follow must be mended first',
    members: [member(1), member(2, { problem: 'its disk is full' }), member(3)],
    safe: false,
    next: 2,
    reason: /^10\.0\.0\.2:9001 does not follow the log: its disk is/,
  },
  {
    name: 'a C server that leads does not tell how far the others are',
    members: [member(1, { ...cServer, lag: undefined }), member(2, { lag: undefined }), member(3)],
    safe: false,
    next: 1,
    reason: /^the leader 10\.0\.0\.1:9001 does not say/,
  },
  {
    name: 'a broken network must be mended first',
    members: [member(1), member(2, { cannotReach: [address(3)] }), member(3)],
    safe: false,
    next: 2,
    reason: /^10\.0\.0\.2:9001 cannot reach 10\.0\.0\.3:9001/,
  },
  {
    name: 'the only voter cannot be restarted without a pause',
    members: [member(1)],
    overview: { survives: 0 },
    safe: false,
    next: 1,
    reason: /^without 10\.0\.0\.1:9001 there is no quorum/,
  },
  {
    name: 'a standby can always be restarted',
    members: [member(1), member(2, { role: 'standby' })],
    overview: { survives: 0 },
    safe: true,
    next: 2,
    reason: /\(standby\)/,
  },
  {
    name: 'a spare has no log that could follow',
    members: [member(1), member(2, { role: 'spare', lag: undefined })],
    overview: { survives: 0 },
    safe: true,
    next: 2,
    reason: /\(spare\)/,
  },
  {
    name: 'a server that waits for its cluster says so',
    members: [],
    overview: { leader: undefined, survives: undefined, advice: ['this server waits'] },
    safe: false,
    next: undefined,
    reason: /^this server waits$/,
  },
];

for (const { name, members, overview, safe, next, reason } of cases) {
  t.test(name, (t) => {
    const leader = { id: 1n, address: address(1) };
    const whole = { cluster: 'a', leader, members, survives: 1, advice: [], ...overview };
    const found = nextRestart(whole);
    t.match(found.reason, reason);
    t.equal(found.safe, safe);
    t.equal(found.next?.address, next && address(next));
    t.end();
  });
}

t.test('an upgrade is complete when a sound cluster runs the installed version', (t) => {
  const advise = (installed: string, members: MemberOverview[], survives = 1) =>
    nextRestart(
      { cluster: 'a', leader: members[0], members, survives, advice: [] },
      undefined,
      installed,
    );
  const three = [member(1), member(2), member(3)];
  t.match(advise('1.9.0', three), {
    safe: true,
    reason: /^all servers run 1.9.0, so none is left/,
  });
  t.match(advise('1.10.0', three), { safe: true, reason: /^restart/ });
  t.match(advise('1.9.0', three.with(1, member(2, { lag: 5000 }))), { safe: false });
  t.match(advise('1.9.0', three, 0), { safe: false }, 'a voter has a full disk');
  t.hasStrict(advise('1.9.0', [member(1)], 0), { safe: true, next: undefined });
  t.match(advise('1.10.0', [member(1)], 0), { safe: false });
  t.end();
});

t.test('an upgrade or a downgrade cannot skip the previous release', (t) => {
  t.equal(previousRelease, lastRelease().version);
  const advise = (to: string | undefined, ...versions: string[]) => {
    const members = versions.map((version, at) => member(at + 1, { version }));
    const leader = { id: 1n, address: address(1) };
    const overview = { cluster: 'a', leader, members, survives: 1, advice: [] };
    const { next, reason, safe } = nextRestart(overview, to, '1.9.0');
    return `${safe} ${next?.id} ${reason}`;
  };
  const mixed = [previousRelease, '0.6.0', '0.6.0'];
  for (const to of [undefined, '1.9.0']) {
    t.match(advise(to, ...mixed), /^false undefined 10.0.0.2:9001 runs 0.6.0, .* with --to /);
  }
  t.match(advise(previousRelease, ...mixed), /^true 2 /);
  t.match(advise('0.6.0', '1.9.0', '1.9.0', '1.9.0'), /^false undefined a rolling downgrade/);
  t.match(advise(previousRelease, '1.9.0', previousRelease, '1.9.0'), /^true 3 /);
  t.match(advise(previousRelease, '1.9.0', previousRelease, previousRelease), /^true 1 /);
  t.match(advise(previousRelease, previousRelease), /^true undefined all servers run/);
  t.end();
});
