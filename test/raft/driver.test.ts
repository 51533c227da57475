import t, { type Test } from 'tap';
import type { Instant, Term } from '../../src/base/ids.ts';
import { nullLogger } from '../../src/base/logger.ts';
import { seededRandom } from '../../src/base/random.ts';
import { encodeConfiguration } from '../../src/protocol/configuration.ts';
import { Driver } from '../../src/raft/driver.ts';
import type { Applied, Outbound, Persist, Settlement, Transition } from '../../src/raft/events.ts';
import type { RaftStore } from '../../src/raft/ports.ts';
import type { RaftOptions } from '../../src/raft/raft.ts';
import type { Role, Snapshot, SnapshotMeta } from '../../src/raft/types.ts';
import { commandOf, id, index, members, TestSnapshotData, term, testOptions } from './cluster.ts';
import { messageOf } from './script-options.ts';

/** A driver whose ports only record their calls. Time advances only when the test changes `now`. */
class Bench {
  readonly events: string[] = [];
  readonly sent: Outbound[] = [];
  readonly writes: { write: Persist; resolve: () => void; reject: (error: Error) => void }[] = [];
  readonly timers: { at: number; run: () => void; live: boolean }[] = [];
  readonly snapshots: TestSnapshotData[] = [];
  readonly driver: Driver;
  now = 0;
  snapshotFails = false;
  losesNextSnapshot = false;
  isSnapshotLost = false;
  onTransition = () => {};
  latest: Transition | undefined;

  constructor(roles: Record<number, Role>, options: Partial<RaftOptions> = {}) {
    const data = encodeConfiguration(members(roles));
    const bootstrap = { index: index(1), term: term(1), type: 'change' as const, data };
    const store: RaftStore = {
      load: async () => ({
        vote: { term: term(1), votedFor: undefined },
        snapshot: undefined,
        entries: [bootstrap],
      }),
      persist: (write) => {
        this.events.push(`persist ${write.write}`);
        return new Promise((resolve, reject) => this.writes.push({ write, resolve, reject }));
      },
      writeSnapshot: async ({ meta }) => {
        this.events.push(`write snapshot ${meta.index}`);
        if (this.snapshotFails) throw new Error('disk is full');
        this.isSnapshotLost = this.losesNextSnapshot;
        this.losesNextSnapshot = false;
        return 0;
      },
      readEntries: async () => [],
      openSnapshot: async ({ index }) => {
        this.events.push(`open snapshot ${index}`);
        if (this.isSnapshotLost) throw new Error('the snapshot is gone');
        return this.#snapshot();
      },
      receiveSnapshot: async (meta) => ({ meta, data: this.#snapshot() }),
      close: async () => {},
    };
    this.driver = new Driver({
      options: testOptions(id(1), options),
      store,
      transport: {
        send: (outbound) => {
          this.sent.push(outbound);
          this.events.push(`send ${outbound.message.kind}`);
        },
        flush: () => this.events.push('flush'),
        sendSnapshot: async () => true,
      },
      machine: {
        apply: (applied: readonly Applied[]) => this.events.push(`apply ${applied.length}`),
        transition: (transition: Transition) => {
          this.latest = transition;
          this.events.push(`${transition.state}${transition.ready ? ' ready' : ''}`);
        },
        takeSnapshot: () => this.#snapshot(),
        restore: async ({ meta }: Snapshot) => {
          this.events.push(`restore ${meta.index}`);
        },
      },
      clock: {
        now: () => this.now as Instant,
        after: (delayMs, run) => {
          const timer = { at: this.now + delayMs, run, live: true };
          this.timers.push(timer);
          return {
            cancel: () => {
              timer.live = false;
            },
          };
        },
        nextTurn: () => {
          throw new Error('the driver never waits for the next turn');
        },
      },
      random: seededRandom(1),
      logger: nullLogger,
      onTransition: () => this.onTransition(),
      onSettle: ({ ticket, outcome }: Settlement) => this.events.push(`${ticket} ${outcome}`),
      onLeaderLease: (until) => this.events.push(until > this.now ? 'lease' : 'no lease'),
      fatal: (error) => this.events.push(`fatal ${(error as Error).message}`),
    });
  }

  #snapshot(): TestSnapshotData {
    const data = new TestSnapshotData({ index: 0, commands: 0 });
    this.snapshots.push(data);
    return data;
  }

  /**
   * Completes the oldest write, or fails it with `error`. Resolves once the driver has handled the
   * result.
   */
  async finish(error?: Error): Promise<void> {
    const next = this.writes.shift();
    if (error === undefined) next?.resolve();
    else next?.reject(error);
    await settled();
  }

  /** Starts the only voter, which becomes the leader. Returns its term. */
  async lead(): Promise<Term> {
    await this.driver.start();
    while (this.writes.length > 0) await this.finish();
    this.events.length = 0;
    return this.driver.transition?.term ?? term(0);
  }
}

/** Waits until the callbacks of settled promises have run. */
async function settled(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await Promise.resolve();
}

t.test(
  'the only voter is a ready leader when its vote and its barrier are on the disk',
  async (t) => {
    const bench = new Bench({ 1: 'voter' });
    await bench.driver.start();
    t.same(bench.events, ['follower', 'persist 1', 'candidate']);
    await bench.finish();
    await bench.finish();
    t.same(bench.events.slice(3), ['persist 2', 'leader', 'lease', 'apply 2', 'leader ready']);
    bench.now = 10_000;
    const waiting = bench.timers.splice(0).filter((timer) => timer.live);
    for (const timer of waiting) timer.run();
    t.same(bench.timers, [], 'an idle server sets no new timer');
  },
);

t.test('the proposals of one call are written together, even during another write', async (t) => {
  const bench = new Bench({ 1: 'voter' });
  const leadership = await bench.lead();
  propose(bench, leadership, 1);
  propose(bench, leadership, 2, 3, 4);
  t.same(
    bench.writes.map(({ write }) => write.append.length),
    [1, 3],
  );
  await bench.finish();
  await bench.finish();
  t.same(bench.events, ['persist 3', 'persist 4', 'apply 1', 'apply 3']);
});

function propose(bench: Bench, inTerm: Term, ...tickets: number[]): void {
  const proposals = tickets.map((ticket) => ({ ticket, command: commandOf('x') }));
  bench.driver.request({ type: 'propose', term: inTerm, proposals });
}

t.test('a proposal for another term is refused', async (t) => {
  const bench = new Bench({ 1: 'voter' });
  const leadership = await bench.lead();
  propose(bench, leadership, 1);
  propose(bench, term(leadership - 1), 2);
  propose(bench, leadership, 3);
  t.match(bench.events, ['persist 3', '2 refused', 'persist 4']);
});

t.test('a response is sent when the write that it depends on is on the disk', async (t) => {
  const bench = new Bench({ 1: 'voter', 2: 'voter', 3: 'voter' });
  await bench.driver.start();
  const from = { id: id(2), address: 's2' };
  bench.now = 5000;
  bench.driver.received(from, {
    kind: 'appendEntries',
    term: term(2),
    prevIndex: index(1),
    prevTerm: term(1),
    leaderCommit: index(1),
    entries: [{ index: index(2), term: term(2), type: 'barrier', data: Buffer.alloc(8) }],
    round: 7,
    hasShortLease: false,
    timeoutStep: 0,
  });
  t.equal(bench.sent.length, 0);
  await bench.finish();
  t.match(bench.sent[0]?.message, { kind: 'appendEntriesResult', lastIndex: 2, round: 7 });
});

t.test(
  'after a failed write the driver reports it, and writes and sends nothing more',
  async (t) => {
    const bench = new Bench({ 1: 'voter' });
    const leadership = await bench.lead();
    propose(bench, leadership, 1);
    await bench.finish(new Error('bad disk'));
    t.same(bench.events, ['persist 3', 'fatal bad disk']);
    propose(bench, leadership, 2);
    t.same(bench.events.slice(2), ['2 refused']);
  },
);

t.test(
  'a leader sends entries to the followers before it writes them to its own disk',
  async (t) => {
    const bench = new Bench({ 1: 'voter', 2: 'voter', 3: 'voter' });
    const leadership = await elected(bench);
    for (const from of [2, 3]) await respond(bench, leadership, 2, from);
    while (bench.writes.length > 0) await bench.finish();
    bench.events.length = 0;
    propose(bench, leadership, 1);
    t.same(bench.events, ['send appendEntries', 'send appendEntries', 'flush', 'persist 3']);
  },
);

t.test('the lease ends before TimeoutNow is sent', async (t) => {
  const bench = new Bench({ 1: 'voter', 2: 'voter' });
  const leadership = await elected(bench);
  await respond(bench, leadership, 2, 2);
  t.ok(bench.driver.leaderLeaseUntil > bench.now);
  bench.events.length = 0;
  bench.driver.request({ type: 'transfer', ticket: 9, to: undefined });
  t.equal(bench.events[0], 'no lease');
  await respond(bench, leadership, 2, 2);
  t.equal(bench.events.at(-1), 'send timeoutNow');
  t.notOk(bench.events.includes('lease'));
});

t.test('TimeoutNow is sent when all earlier proposals are committed', async (t) => {
  const bench = new Bench({ 1: 'voter', 2: 'voter', 3: 'voter' });
  const leadership = await elected(bench);
  const responses = async (last: number) => {
    for (const from of [2, 3]) await respond(bench, leadership, last, from);
  };
  await responses(2);
  while (bench.writes.length > 0) await bench.finish();
  propose(bench, leadership, 1);
  // Make a second proposal, and have the followers acknowledge only the first (entry 3). That
  // commits the first, even though both are still waiting for the leader's own disk.
  propose(bench, leadership, 2);
  await responses(3);
  bench.events.length = 0;
  bench.driver.request({ type: 'transfer', ticket: 9, to: undefined });
  t.notOk(bench.events.includes('send timeoutNow'), 'the second proposal is not committed');
  await responses(4);
  t.same(bench.events.slice(-2), ['send timeoutNow', 'apply 1']);
});

/** Makes server 1 the leader with the votes of server 2, and returns its term. */
async function elected(bench: Bench): Promise<Term> {
  await bench.driver.start();
  bench.now = 5000;
  bench.timers.find(({ live }) => live)?.run();
  const from = { id: id(2), address: 's2' };
  for (const preVote of [true, false]) {
    bench.driver.received(from, {
      kind: 'requestVoteResult',
      term: term(2),
      granted: true,
      preVote,
      denial: 0,
    });
    await bench.finish();
  }
  return term(2);
}

/** Has server `from` acknowledge all entries up to `last`. */
async function respond(bench: Bench, inTerm: Term, last: number, from: number): Promise<void> {
  const fields = { term: `${inTerm}`, last: `${last}`, round: '1' };
  const message = messageOf('appendEntriesResult', fields);
  const promising = { ...message, standing: { promiseMs: 1000, admissionNonce: 0 } };
  bench.driver.received({ id: id(from), address: `s${from}` }, promising);
  await bench.finish();
}

t.test('a leader hears of the next leader before that one commits its entries', async (t) => {
  const bench = new Bench({ 1: 'voter', 2: 'voter', 3: 'voter' });
  const leadership = await elected(bench);
  for (const from of [2, 3]) await respond(bench, leadership, 2, from);
  while (bench.writes.length > 0) await bench.finish();
  propose(bench, leadership, 1);
  while (bench.writes.length > 0) await bench.finish();
  bench.events.length = 0;
  // Simulate a message from server 2, which has received the proposed entry, won the next election,
  // and committed the entry.
  const place = { prevIndex: index(3), prevTerm: leadership, leaderCommit: index(3) };
  const rest = { entries: [], round: 1, hasShortLease: false, timeoutStep: 0 };
  const message = { kind: 'appendEntries', term: term(leadership + 1), ...place, ...rest } as const;
  bench.driver.received({ id: id(2), address: 's2' }, message);
  const heard = bench.events.filter((event) => /^(apply|follower)/.test(event));
  t.same(heard, ['follower', 'apply 1']);
});

t.test('an idle leader does nothing until its next heartbeat', async (t) => {
  const bench = new Bench({ 1: 'voter', 2: 'voter' });
  await elected(bench);
  const live = () => bench.timers.filter((timer) => timer.live && timer.at > bench.now);
  t.equal(live().length, 1);
  const electedAt = bench.now;
  bench.events.length = 0;
  // Fire timers until the first heartbeat is due, 100 ms after the election. The timer that was set
  // as a candidate fires too, but must have no effect.
  while (bench.now < electedAt + 100) {
    const [timer] = live();
    bench.now = timer?.at ?? Number.POSITIVE_INFINITY;
    t.same(bench.events, []);
    timer?.run();
  }
  t.equal(bench.now, electedAt + 100);
  t.same(bench.events, ['send appendEntries']);
});

t.test('a snapshot is taken, written and released', async (t) => {
  const bench = new Bench({ 1: 'voter' }, { snapshotThreshold: 3 });
  const leadership = await bench.lead();
  propose(bench, leadership, 1);
  await bench.finish();
  t.same(bench.events, ['persist 3', 'apply 1', 'write snapshot 3']);
  t.equal(bench.driver.status()?.snapshotIndex, 3);
  t.same(
    bench.snapshots.map(({ released }) => released),
    [1],
  );
});

t.test('a snapshot that is lost is written again, and not retried meanwhile', async (t) => {
  const options = { snapshotThreshold: 3, snapshotTrailing: 0 };
  const bench = new Bench({ 1: 'voter', 2: 'standby' }, options);
  const leadership = await bench.lead();
  bench.losesNextSnapshot = true;
  propose(bench, leadership, 1);
  await bench.finish();
  const rejectAsEmpty = async () => {
    for (const rejected of ['3', '2', '1']) {
      const fields = { term: String(leadership), rejected, last: '0' };
      bench.driver.received({ id: id(2), address: 's2' }, messageOf('appendEntriesResult', fields));
    }
    await settled();
  };
  const snapshotEvents = () => bench.events.filter((event) => event.includes('snapshot'));
  const run = async (ms) => {
    for (const end = bench.now + ms; bench.now < end; bench.now += 50) {
      for (const timer of bench.timers.filter(({ at, live }) => live && at <= bench.now)) {
        timer.live = false;
        timer.run();
      }
      await rejectAsEmpty();
    }
  };
  await run(900);
  t.same(snapshotEvents(), ['write snapshot 3', 'open snapshot 3']);
  await run(2000);
  t.match(snapshotEvents().join(), /open snapshot 3.*write snapshot 3.*open snapshot 3/);
  t.notOk(bench.isSnapshotLost);
});

t.test('a few large entries cause a snapshot, like many small ones', async (t) => {
  const bench = new Bench({ 1: 'voter' }, { snapshotThresholdBytes: 1000 });
  const leadership = await bench.lead();
  const command = Buffer.alloc(400);
  for (const ticket of [1, 2, 3]) {
    bench.driver.request({
      type: 'propose',
      term: leadership,
      proposals: [{ ticket, command }],
    });
    await bench.finish();
  }
  t.equal(bench.driver.status()?.snapshotIndex, 4, 'it covers the first two commands');
});

t.test('a snapshot that cannot be written is released, and a later one succeeds', async (t) => {
  const bench = new Bench({ 1: 'voter' }, { snapshotThreshold: 3 });
  const leadership = await bench.lead();
  bench.snapshotFails = true;
  propose(bench, leadership, 1);
  await bench.finish();
  t.equal(bench.driver.status()?.snapshotIndex, 0);
  t.same(
    bench.snapshots.map(({ released }) => released),
    [1],
  );
  bench.snapshotFails = false;
  propose(bench, leadership, 2);
  await bench.finish();
  t.equal(bench.driver.status()?.snapshotIndex, 4);
});

t.test('a failed snapshot is retried after few entries if they are large', async (t) => {
  const bench = new Bench(
    { 1: 'voter' },
    { snapshotThreshold: 4096, snapshotThresholdBytes: 4000 },
  );
  const leadership = await bench.lead();
  const write = async (bytes: number) => {
    const proposals = [{ ticket: bytes, command: Buffer.alloc(bytes) }];
    bench.driver.request({ type: 'propose', term: leadership, proposals });
    await bench.finish();
    return bench.snapshots.length;
  };
  bench.snapshotFails = true;
  t.equal(await write(4000), 1);
  bench.snapshotFails = false;
  t.equal(await write(8), 1, 'not after every entry');
  t.equal(await write(1000), 2);
  t.equal(bench.driver.status()?.snapshotIndex, 4);
});

t.test('a received snapshot is released when the disk and the state machine have it', async (t) => {
  const bench = new Bench({ 1: 'voter', 2: 'voter' });
  await bench.driver.start();
  const data = await received(t, bench);
  t.same(bench.events.slice(1), ['persist 1', 'restore 9', 'follower']);
  t.equal(data.released, 0);
  await bench.finish();
  t.equal(data.released, 1);
  t.match(bench.sent[0]?.message, { kind: 'appendEntriesResult', rejected: 0, lastIndex: 9 });
});

/** Delivers a snapshot from server 2 to the driver. */
async function received(_t: Test, bench: Bench): Promise<TestSnapshotData> {
  const data = new TestSnapshotData({ index: 9, commands: 0 });
  const meta: SnapshotMeta = {
    index: index(9),
    term: term(2),
    configuration: members({ 1: 'voter', 2: 'voter' }),
    configurationIndex: index(1),
  };
  const from = { id: id(2), address: 's2' };
  const snapshot = { meta, data };
  bench.driver.received(from, { kind: 'installSnapshot', term: term(2), snapshot });
  await settled();
  return data;
}

t.test(
  'before the start and after the stop a driver refuses requests and releases snapshots',
  async (t) => {
    const bench = new Bench({ 1: 'voter' });
    bench.driver.request({ type: 'read', ticket: 1 });
    const leadership = await bench.lead();
    propose(bench, leadership, 2);
    const stopped = bench.driver.stop();
    bench.driver.request({ type: 'change', ticket: 3, change: { kind: 'remove', id: id(2) } });
    const data = await received(t, bench);
    t.equal(data.released, 1);
    await bench.finish();
    await stopped;
    t.same(bench.events, ['persist 3', '3 refused'], '`stop` has waited for the write');
  },
);

t.test('a message that the first transition lets in does not overtake it', async (t) => {
  const bench = new Bench({ 1: 'voter', 2: 'voter', 3: 'voter' });
  const leader = { id: id(2), address: 's2' };
  const heartbeat = { term: 2, prevIndex: 1, prevTerm: 1, entries: [], leaderCommit: 0, round: 1 };
  bench.onTransition = () => {
    bench.onTransition = () => {};
    bench.driver.received(leader, { kind: 'appendEntries', timeoutStep: 0, ...heartbeat });
  };
  await bench.driver.start();
  t.has(bench.latest, { term: 2, leader });
});
