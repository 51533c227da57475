import t, { type Test } from 'tap';
import type { Clock, Timer } from '../../../src/base/clock.ts';
import { DqliteError } from '../../../src/base/errors.ts';
import type { Instant, ServerId, Term } from '../../../src/base/ids.ts';
import { nullLogger } from '../../../src/base/logger.ts';
import {
  type MemberView,
  nextRoleChange,
} from '../../../src/cluster/members/leading/role-decision.ts';
import { RoleManager } from '../../../src/cluster/members/leading/role-manager.ts';
import type { Role, Server } from '../../../src/protocol/log.ts';
import type { Change, Transition } from '../../../src/raft/events.ts';
import type { RaftStatus } from '../../../src/raft/status.ts';

/**
 * A clock that the test advances. It supports a single timer, since the manager never sets more.
 */
class ManualClock implements Clock {
  #nowMs = 0;
  #due: { readonly at: number; readonly run: () => void } | undefined;

  /** Whether a timer is set. */
  get waiting(): boolean {
    return this.#due !== undefined;
  }

  now(): Instant {
    return this.#nowMs as Instant;
  }

  after(delayMs: number, run: () => void): Timer {
    const due = { at: this.#nowMs + delayMs, run };
    this.#due = due;
    return {
      cancel: () => {
        if (this.#due === due) this.#due = undefined;
      },
    };
  }

  nextTurn(run: () => void): void {
    setImmediate(run);
  }

  advance(ms: number): void {
    this.#nowMs += ms;
    const due = this.#due;
    if (due === undefined || due.at > this.#nowMs) return;
    this.#due = undefined;
    due.run();
  }
}

const leader = 1n as ServerId;
const targets = { voters: 3, standbys: 3 };

/**
 * Parses members from a string such as "voter voter! standby@2w9". The first member is the leader.
 * `-` marks a member that does not respond, `!` a lost member and `*` a witness. `@2` sets the
 * failure domain, and `w9` the weight.
 */
function membersOf(text: string): MemberView[] {
  return text.split(' ').map((word, i) => {
    const lost = word.includes('!');
    const silent = lost || word.includes('-');
    const role = (/^[a-z]*?(?=w\d|$|[^a-z])/.exec(word)?.[0] ?? '') as Role;
    return {
      id: BigInt(i + 1) as ServerId,
      address: `10.0.0.${i + 1}:9001`,
      role,
      responds: !silent,
      acknowledges: role !== 'spare' && !silent,
      lost,
      silentMs: lost ? 10_000 : 0,
      isWitness: word.includes('*'),
      failureDomain: BigInt(/@(\d+)/.exec(word)?.[1] ?? 0),
      weight: BigInt(/w(\d+)/.exec(word)?.[1] ?? 0),
    };
  });
}

function decide(text: string, wanted = targets): string {
  const change = nextRoleChange(membersOf(text), leader, wanted);
  if (change === undefined) return 'nothing';
  return `${change.member.id} ${change.role}${change.safe ? '' : ` unsafe: ${change.quorum}`}`;
}

/**
 * Applies role changes until none remain, and returns them. Changes succeed even for lost members.
 */
function settle(text: string, wanted = targets): string[] {
  const changes: string[] = [];
  let members = membersOf(text);
  for (;;) {
    const change = nextRoleChange(members, leader, wanted);
    if (change === undefined) return changes;
    changes.push(`${change.member.id} ${change.role}`);
    if (changes.length > 20) return [...changes, 'and so on'];
    const { id } = change.member;
    members = members.map((member) =>
      member.id === id
        ? { ...member, role: change.role, acknowledges: change.role !== 'spare' && member.responds }
        : member,
    );
  }
}

t.test('a cluster grows from one server to three voters, three standbys and spares', (t) => {
  t.equal(decide('voter'), 'nothing');
  t.strictSame(settle('voter spare'), ['2 standby']);
  t.strictSame(settle('voter standby spare'), ['2 voter', '3 voter']);
  t.strictSame(settle('voter voter voter spare spare spare spare'), [
    ...['4 standby', '5 standby', '6 standby'],
  ]);
  t.strictSame(settle('voter spare spare spare spare', { voters: 5, standbys: 0 }), [
    ...['2 voter', '3 voter', '4 voter', '5 voter'],
  ]);
  t.end();
});

t.test('members become voters only in pairs, so that the number of voters stays odd', (t) => {
  t.equal(decide('voter standby spare!'), 'nothing');
  t.strictSame(settle('voter voter voter spare', { voters: 5, standbys: 3 }), ['4 standby']);
  t.end();
});

t.test('a cluster of two members has one voter', (t) => {
  t.strictSame(settle('voter voter'), ['2 standby']);
  t.equal(decide('voter standby!'), 'nothing');
  t.end();
});

t.test('a witness votes when other members are too few, and never as the only voter', (t) => {
  t.strictSame(settle('voter standby* spare'), ['3 voter', '2 voter']);
  t.strictSame(settle('voter voter voter! standby* standby'), ['5 voter', '3 spare']);
  t.strictSame(settle('voter voter* voter voter'), ['2 standby']);
  t.equal(decide('voter* voter'), 'nothing', 'the witness hands over first');
  t.strictSame(settle('voter* voter* voter! standby* standby'), ['5 voter', '3 spare']);
  t.equal(decide('voter* voter!'), 'nothing');
  t.end();
});

t.test('a voter that does not respond keeps its role until it is lost', (t) => {
  t.equal(decide('voter voter voter- standby'), 'nothing');
  t.strictSame(settle('voter voter voter! standby'), ['4 voter', '3 spare']);
  t.end();
});

t.test(
  'a lost voter without a replacement loses its role only if this makes the majority smaller',
  (t) => {
    t.equal(decide('voter voter voter!'), 'nothing', '3 voters and 2 voters both need 2');
    t.equal(decide('voter voter voter voter! standby!'), '4 spare', '4 voters need 3, 3 need 2');
    t.end();
  },
);

t.test('a server that was replaced is a standby when it returns', (t) => {
  t.strictSame(settle('voter voter spare voter'), ['3 standby']);
  t.end();
});

t.test(
  'a new voter comes from a new failure domain, or has a small weight, or is a standby',
  (t) => {
    t.equal(decide('voter@1 voter@2 voter@3! standby@1 spare@3w5'), '5 voter');
    t.equal(decide('voter voter voter! standbyw2 sparew1'), '5 voter');
    t.equal(decide('voter voter voter! spare standby'), '5 voter');
    t.end();
  },
);

t.test('voters are spread over the failure domains, and then no role changes', (t) => {
  t.strictSame(settle('voter@1 voter@1 voter@2 standby@3'), ['4 voter', '2 standby']);
  t.strictSame(settle('voter@1 voter@1 voter@1 standby@2 standby@3'), [
    ...['4 voter', '2 standby', '5 voter', '3 standby'],
  ]);
  t.equal(decide('voter@1 voter@2 voter@2 standby@1'), 'nothing');
  t.end();
});

t.test(
  'with too many voters, a silent one goes first, then one of a full domain, then a heavy one',
  (t) => {
    t.equal(decide('voter voterw1 voterw9 voterw2'), '3 standby');
    t.equal(decide('voter@1 voter@2w9 voter@3 voter@3'), '3 standby');
    t.equal(decide('voter voterw9 voter- voter'), '3 standby');
    t.equal(decide('voterw9 voter voter voter', { voters: 3, standbys: 0 }), '2 spare');
    t.equal(decide('voterw9 voter voter', { voters: 1, standbys: 3 }), '2 standby');
    t.end();
  },
);

t.test('the number of standbys is kept, and lost standbys are replaced', (t) => {
  const one = { voters: 3, standbys: 1 };
  t.strictSame(settle('voter voter voter standby! spare', one), ['5 standby', '4 spare']);
  t.equal(decide('voter voter voter standby!', one), 'nothing');
  t.equal(decide('voter voter voter standby standbyw3', one), '5 spare');
  t.equal(decide('voter voter voter spare-', one), 'nothing', 'the spare does not answer');
  t.end();
});

t.test('a change after which no majority of the voters responds is not safe', (t) => {
  const reason = 'unsafe: afterward 2 of 4 voters would be reachable, and 3 are needed';
  t.equal(decide('voter voter- voter! standby'), `4 voter ${reason}`);
  t.end();
});

t.test('the role changes come to an end from any combination of roles', (t) => {
  const roles = ['voter', 'standby', 'spare'];
  const marks = ['', '!', '@1', '@2w1'];
  const failures: string[] = [];
  for (let seed = 0; seed < 3 ** 6 * 4; seed++) {
    const text = ['voter'];
    for (let i = 0, rest = seed; i < 6; i++, rest = Math.floor(rest / 3)) {
      text.push(`${roles[rest % 3]}${marks[(seed * 7 + i * 3) % 4]}`);
    }
    const members = text.join(' ');
    if (settle(members).at(-1) === 'and so on') failures.push(members);
  }
  t.strictSame(failures, []);
  t.end();
});

t.test('the leader promotes new members one after the other, without a pause', async (t) => {
  const world = managed(t, ['voter', 'spare', 'spare']);
  await world.until(() => world.roles() === 'voter voter voter');

  t.strictSame(world.changes, ['2 voter', '3 voter']);
  t.equal(world.clock.now(), 0);
});

t.test(
  'a voter is lost after three unanswered questions, if it does not acknowledge the log either',
  async (t) => {
    const world = managed(t, ['voter', 'voter', 'voter', 'standby']);
    await world.round();
    world.silent.add(3);
    world.manager.wake();
    await world.round();
    t.strictSame(world.changes, [], 'only two questions are unanswered');
    await world.round();
    t.strictSame(world.changes, [], 'the voter still acknowledges the log');
    world.deaf.add(3);
    await world.round();
    await world.until(() => world.roles() === 'voter voter spare voter');
    t.strictSame(world.changes, ['4 voter', '3 spare']);
  },
);

t.test(
  'a member that stays away is removed, but never a voter that nothing replaces',
  async (t) => {
    const world = managed(t, ['voter', 'voter', 'voter', 'standby']);
    await world.round();
    for (const id of [2, 3]) {
      world.silent.add(id);
      world.deaf.add(id);
      for (let i = 0; i < 18; i++) await world.round();
      t.notMatch(world.changes.join(), 'removed', 'not before its time');
      for (let i = 0; i < 4; i++) await world.round();
      if (id === 2) t.strictSame(world.changes.splice(0), ['4 voter', '2 spare', '2 removed']);
    }
    t.strictSame(world.changes, [], 'the cluster needs the vote of server 3');
    t.equal(world.roles(), 'voter voter voter');
  },
);

t.test('a member is not lost after many questions within a moment', async (t) => {
  const world = managed(t, ['voter', 'voter', 'voter', 'standby']);
  await world.round();
  world.silent.add(3);
  world.deaf.add(3);
  const asked = world.asked;
  for (let i = 1; i <= 6; i++) {
    world.manager.wake();
    await world.until(() => world.asked >= asked + 3 * i);
  }
  t.strictSame(world.changes, []);
});

t.test('when a member cannot be promoted, another member is promoted', async (t) => {
  const world = managed(t, ['voter', 'voter', 'voter', 'standby', 'standby']);
  world.refused.add(4);
  world.silent.add(2);
  world.deaf.add(2);
  for (let i = 0; i < 5; i++) await world.round();
  await world.until(() => world.roles() === 'voter spare voter standby voter');
  t.strictSame(world.changes, ['4 voter refused', '5 voter', '2 spare']);
});

t.test('members that acknowledge heartbeats are not polled', async (t) => {
  const world = managed(t, ['voter', 'voter', 'voter', 'standby']);
  for (let i = 0; i < 20; i++) await world.round();
  t.equal(world.asked, 3);
});

t.test('a follower changes nothing', async (t) => {
  const world = managed(t, ['voter', 'spare', 'spare'], 'follower');
  await world.round();
  t.equal(world.asked, 0);
});

/**
 * Creates a leader's role manager with simulated members. Members in `silent` do not respond to
 * requests, those in `deaf` do not acknowledge log entries, and role changes fail for those in
 * `refused`.
 */
function managed(t: Test, all: readonly Role[], state: Transition['state'] = 'leader') {
  const clock = new ManualClock();
  let servers: Server[] = all.map((role, i) => ({
    id: BigInt(i + 1) as ServerId,
    address: String(i + 1),
    role,
  }));
  const changes: string[] = [];
  const silent = new Set<number>();
  const deaf = new Set<number>();
  const refused = new Set<number>();
  const world = {
    clock,
    changes,
    silent,
    deaf,
    refused,
    asked: 0,
    roles: () => servers.map(({ role }) => role).join(' '),
    until: async (condition: () => boolean) => {
      while (!condition()) await new Promise((resolve) => setImmediate(resolve));
    },
    /** Advances the clock by one interval. */
    round: async () => {
      await world.until(() => clock.waiting);
      clock.advance(1000);
      await world.until(() => clock.waiting);
    },
  };
  const manager = new RoleManager({
    self: leader,
    targets,
    intervalMs: 1000,
    forgetAfterMs: 20_000,
    electionTimeoutMs: 3000,
    consensus: {
      get latest() {
        return {
          state,
          term: 1 as Term,
          leader: undefined,
          ready: state === 'leader',
          transferring: false,
          configuration: { servers },
        };
      },
      change: async (change: Change) => {
        const id = Number(change.id);
        if (change.kind === 'remove') {
          changes.push(`${id} removed`);
          servers = servers.filter((server) => server.id !== change.id);
        }
        if (change.kind !== 'assign') return;
        changes.push(`${id} ${change.role}${refused.has(id) ? ' refused' : ''}`);
        if (refused.has(id)) throw DqliteError.of('noConnection');
        servers = servers.map((server) =>
          server.id === change.id ? { ...server, role: change.role } : server,
        );
      },
    },
    status: async () => {
      const peers = servers.slice(1).map(({ id, role }) => ({
        id,
        state: role === 'spare' ? 'idle' : 'pipeline',
        heardAt: deaf.has(Number(id)) ? -10_000 : clock.now(),
      }));
      return { configuration: { servers }, peers } as unknown as RaftStatus;
    },
    describe: async (address) => {
      world.asked += 1;
      if (silent.has(Number(address))) throw new Error('no response');
      return { failureDomain: 0n, weight: 0n };
    },
    describeSelf: () => ({ failureDomain: 0n, weight: 0n }),
    clock,
    logger: nullLogger,
  });
  const running = manager.run();
  t.teardown(async () => {
    manager.stop();
    await running;
  });
  return Object.assign(world, { manager });
}
