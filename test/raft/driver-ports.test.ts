import { setImmediate as settled } from 'node:timers/promises';
import t from 'tap';
import { restartNeeded } from '../../src/base/errors.ts';
import { nullLogger } from '../../src/base/logger.ts';
import { seededRandom } from '../../src/base/random.ts';
import { describeEvent } from '../../src/raft/describe.ts';
import {
  Driver,
  type DriverDependencies,
  ignoredIntervalMs,
  reopenDelayMs,
} from '../../src/raft/driver.ts';
import type { Loaded, RaftStore } from '../../src/raft/ports.ts';
import { idleLogBytes, type RaftOptions } from '../../src/raft/raft.ts';
import { released } from '../../src/raft/released-entry.ts';
import { plainFormat } from '../../src/raft/state-format.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { commandOf, id, index, TestSnapshotData, term, testOptions } from './cluster.ts';
import { command, entryAt, metaAt, type Roles } from './marked-entries.ts';
import { parseMessage } from './script-options.ts';
import { peer, quick } from './single-server.ts';

const alone: Roles = { 1: 'voter' };
const withStandby: Roles = { 1: 'voter', 2: 'standby' };
const three: Roles = { 1: 'voter', 2: 'voter', 3: 'voter' };

const newData = () => new TestSnapshotData({ index: 0, commands: 0 });
const failure = () => Promise.reject(new Error('bad disk'));

function deferred() {
  const settlers = { resolve: () => {}, reject: (_error: Error) => {} };
  const promise = new Promise<void>((resolve, reject) => {
    Object.assign(settlers, { resolve, reject });
  });
  return { promise, ...settlers };
}

/** The driver of server 1, with ports that record their calls and that a test may replace. */
function benchOf(roles: Roles, options: Partial<RaftOptions> = {}, disk: Partial<Loaded> = {}) {
  const calls: string[] = [];
  const note = (call: string): void => void calls.push(call);
  const writes: ReturnType<typeof deferred>[] = [];
  const clock = new VirtualClock();
  const vote = { term: term(1), votedFor: undefined };
  const store = {
    load: async () => ({ vote, snapshot: undefined, entries: [entryAt(1, roles)], ...disk }),
    persist: () => {
      const write = deferred();
      writes.push(write);
      return write.promise;
    },
    writeSnapshot: async () => 0,
    openSnapshot: async () => newData(),
  } as Partial<RaftStore> as { -readonly [Key in keyof RaftStore]: RaftStore[Key] };
  const deps: { -readonly [Key in keyof DriverDependencies]: DriverDependencies[Key] } = {
    options: testOptions(id(1), options),
    store,
    transport: {
      send: ({ message }) => note(`send ${message.kind}`),
      flush: () => note('flush'),
      sendSnapshot: async () => true,
    },
    machine: {
      apply: (applied) => note(`apply ${applied.map(({ entry }) => entry.index)}`),
      transition: ({ state }) => note(`now ${state}`),
      takeSnapshot: newData,
      restore: async () => {},
    },
    format: plainFormat,
    clock,
    random: seededRandom(1),
    logger: { ...nullLogger, warn: () => note('warn'), error: () => note('error') },
    onSettle: (one) => note(`settle ${one.ticket} ${one.outcome === 'done' ? 'done' : one.why}`),
    onLeaderLease: () => {},
    fatal: (error) => note(`fatal ${(error as { code?: string }).code ?? error}`),
    onStep: (event) => note(`step ${describeEvent(event)}`),
  };
  const driver = new Driver(deps);
  const bench = {
    driver,
    deps,
    store,
    note,
    /** Returns the matching calls since the last `take`. */
    take: (pattern = /./) => calls.splice(0).filter((call) => pattern.test(call)),
    /** Completes the oldest write, or fails it. */
    async write(error?: Error) {
      const write = writes.shift();
      if (error === undefined) write?.resolve();
      else write?.reject(error);
      await settled();
    },
    async writeAll() {
      await settled();
      while (writes.length > 0) await bench.write();
    },
    async runUntil(ms: number) {
      while (clock.runNext(ms));
      await settled();
    },
    receive: (from: number, line: string) => driver.received(peer(from), parseMessage(line)),
    async install(at: number) {
      const snapshot = { meta: metaAt(at, 1, roles), data: newData() };
      driver.received(peer(2), { kind: 'installSnapshot', term: term(2), snapshot });
      await settled();
      return snapshot.data;
    },
    propose(ticket: number) {
      const proposals = [{ ticket, command: commandOf('x') }];
      driver.request({ type: 'propose', term: term(2), proposals });
    },
    /** Starts the driver, which becomes the leader of term 2 if it is the only voter. */
    async start() {
      await driver.start();
      await bench.writeAll();
      return bench;
    },
    /** Makes server 1 the leader of three voters in term 2, and commits its barrier. */
    async elect() {
      await driver.start();
      await bench.runUntil(100);
      bench.receive(2, 'requestVoteResult term=2 granted=yes preVote=yes');
      bench.receive(2, 'requestVoteResult term=2 granted=yes');
      await bench.writeAll();
      bench.acknowledge(2);
      bench.take();
      return bench;
    },
    acknowledge(last: number) {
      for (const n of [2, 3]) bench.receive(n, `appendEntriesResult term=2 last=${last} round=1`);
    },
    /** Gives the store a monitor of its free space. */
    monitorSpace(lacking: boolean) {
      const space = {
        lacking,
        changed: () => {},
        onChange: (changed: () => void) => void Object.assign(space, { changed }),
        giveUp: () => note('give up'),
      };
      store.space = space;
      return space;
    },
  };
  return bench;
}

t.test('a driver that has not started has no state, and refuses every request', async (t) => {
  const { driver, propose, receive, take } = benchOf(alone);
  t.strictSame([driver.status(), driver.transition], [undefined, undefined]);
  t.equal(await driver.committed(index(1), 8), undefined);
  t.equal(await driver.openSnapshot(), undefined);
  t.equal(driver.leaderLeaseUntil, Number.NEGATIVE_INFINITY);
  propose(1);
  driver.request({ type: 'read', ticket: 2 });
  driver.request({ type: 'committed', ticket: 3, entry: entryAt(1) });
  driver.request({ type: 'transfer', ticket: 4, to: undefined });
  receive(2, 'appendEntries term=2');
  driver.rest();
  t.strictSame(
    take(),
    [1, 2, 3, 4].map((ticket) => `settle ${ticket} notLeader`),
  );
});

t.test('a driver that is stopped while it loads the log never joins the cluster', async (t) => {
  const { driver, take } = benchOf(alone);
  await Promise.all([driver.start(), driver.stop()]);
  t.strictSame([driver.status(), take()], [undefined, []]);
});

t.test(
  'a follower learns of its leader from a snapshot, and suspects it on a disconnect',
  async (t) => {
    const { driver } = await benchOf(three).start();
    driver.snapshotArriving(peer(2), term(2));
    t.has(driver.transition, { term: 2, leader: peer(2) });
    driver.disconnected(id(2));
    t.equal(driver.status().suspected, id(2));
  },
);

t.test('a message that is still arriving postpones a quick election', async (t) => {
  for (const isArriving of [true, false]) {
    const { driver, receive, runUntil } = await benchOf(three, { quick }).start();
    receive(2, 'appendEntries term=2 timeoutStep=1');
    await runUntil(quick.electionTimeoutMs - 1);
    if (isArriving) driver.messageArriving(id(2));
    await runUntil(1.5 * quick.electionTimeoutMs);
    t.equal(driver.transition.state, isArriving ? 'follower' : 'preCandidate');
  }
});

t.test('a leader stops streaming to a follower that is unreachable', async (t) => {
  const { driver } = await benchOf(three).elect();
  driver.unreachable(id(3));
  t.has(driver.status().peers, [{ state: 'pipeline' }, { state: 'probe' }]);
});

t.test('the log in memory shrinks at rest, and follows the removal of its files', async (t) => {
  const entries = [entryAt(1, alone), command(2, 1, { bytes: 2 * idleLogBytes })];
  const { driver, store } = await benchOf(alone, {}, { entries }).start();
  const reads = t.capture(store, 'readEntries', async () => entries);
  driver.rest();
  await driver.committed(index(1), 8);
  t.equal(reads().length, 1);
  driver.wantSnapshot();
  await settled();
  t.has(driver.status(), { snapshotIndex: 3, firstIndex: 1 });
  driver.logRemoved(index(2));
  t.equal(driver.status().firstIndex, 3);
});

t.test('Raft hears of a full disk at the start, and of every change', async (t) => {
  for (const lacking of [true, false]) {
    const { driver, monitorSpace } = benchOf(three);
    const space = monitorSpace(lacking);
    await driver.start();
    t.equal(driver.transition.lacksSpace ?? false, lacking);
    space.lacking = !lacking;
    space.changed();
    t.equal(driver.transition.lacksSpace ?? false, !lacking);
  }
});

t.test('a stop waits for every write, and sends no response that waited for one', async (t) => {
  const { driver, note, receive, take, write } = await benchOf(three).start();
  receive(2, 'appendEntries term=2 prev=1 prevTerm=1 entries=2');
  receive(2, 'appendEntries term=2 prev=2 prevTerm=2 entries=2');
  take();
  void driver.stop().then(() => note('stopped'));
  await write();
  t.strictSame(take(), []);
  await write();
  t.strictSame(take(), ['stopped']);
});

t.test('a failed write is fatal, unless a stop gave up waiting for space', async (t) => {
  const fatal = 'fatal Error: bad disk';
  for (const [stops, lacking, expected] of [
    [true, true, ['give up']],
    [true, false, ['give up', fatal]],
    [false, true, [fatal]],
  ] as const) {
    const { driver, monitorSpace, take, write } = benchOf(alone);
    monitorSpace(lacking);
    await driver.start();
    take();
    if (stops) void driver.stop();
    await write(new Error('bad disk'));
    t.strictSame(take(), expected);
  }
});

t.test('an event that a callback raises waits for the effects of the current one', async (t) => {
  for (const stops of [false, true]) {
    const { deps, driver, note, take } = await benchOf(three).start();
    deps.onSettle = () => {
      driver.rest();
      if (stops) void driver.stop();
      note('settled');
    };
    take();
    driver.request({ type: 'read', ticket: 1 });
    t.strictSame(take(), ['step read 1', 'settled', ...(stops ? [] : ['step idle'])]);
  }
});

t.test('responses are flushed after the last write in flight, and only then', async (t) => {
  const { receive, take, write } = await benchOf(three).start();
  receive(2, 'appendEntries term=2 prev=1 prevTerm=1 entries=2');
  receive(2, 'appendEntries term=2 prev=2 prevTerm=2 entries=2');
  await write();
  t.strictSame(take(/send|flush/), ['send appendEntriesResult']);
  await write();
  t.strictSame(take(/send|flush/), ['send appendEntriesResult', 'flush']);
});

t.test('a deposed leader refuses its reads and steps down before it applies entries', async (t) => {
  const { driver, propose, receive, take, writeAll } = await benchOf(three).elect();
  propose(1);
  await writeAll();
  driver.request({ type: 'read', ticket: 2 });
  receive(2, 'appendEntries term=3 prev=3 prevTerm=2 commit=3');
  t.strictSame(take(/^(settle|now|apply)/), ['settle 2 leadershipLost', 'now follower', 'apply 3']);
});

t.test('a leader that has removed itself applies its proposals before it steps down', async (t) => {
  const { acknowledge, driver, propose, take } = await benchOf(three).elect();
  propose(1);
  driver.request({ type: 'change', ticket: 2, change: { kind: 'remove', id: id(1), force: true } });
  take();
  acknowledge(4);
  t.strictSame(take(/^(settle|now|apply)/), ['apply 3,4', 'settle 2 done', 'now follower']);
});

t.test('a follower applies entries before it reports the leader that committed them', async (t) => {
  const { deps, note, receive, take } = await benchOf(three).start();
  deps.onTransition = ({ leader }) => note(`led by ${leader?.id}`);
  take();
  receive(2, 'appendEntries term=2 prev=1 prevTerm=1 commit=1');
  t.strictSame(take(/^(led|now|apply)/), ['apply 1', 'led by 2', 'now follower']);
});

t.test('an entry is reported as applied once it is also on the disk', async (t) => {
  const { acknowledge, deps, note, propose, take, write } = await benchOf(three).elect();
  deps.onApplied = (entry) => note(`reported ${entry.index}`);
  propose(1);
  acknowledge(3);
  propose(2);
  propose(3);
  acknowledge(5);
  t.strictSame(take(/^(apply|reported)/), ['apply 3', 'apply 4,5']);
  for (const expected of [['reported 3'], [], ['reported 5']]) {
    await write();
    t.strictSame(take(/^reported/), expected);
  }
});

t.test('ignored messages cause one warning per interval', async (t) => {
  const { receive, runUntil, take } = await benchOf({ 2: 'voter' }).start();
  const warnings: number[] = [];
  for (const ms of [6000, 5999 + ignoredIntervalMs, 6000 + ignoredIntervalMs]) {
    await runUntil(ms);
    receive(1, 'appendEntries term=2');
    warnings.push(take(/^warn/).length);
  }
  t.strictSame(warnings, [1, 0, 1]);
});

t.test('the driver keeps one timer, which ticks only at a deadline', async (t) => {
  const { deps, driver, receive, runUntil, take } = benchOf(three);
  const timers = new Set<object>();
  const after = deps.clock.after.bind(deps.clock);
  deps.clock.after = (delayMs, run) => {
    const timer = after(delayMs, () => timers.delete(timer) && run());
    timers.add(timer);
    return { cancel: () => void timers.delete(timer) };
  };
  await driver.start();
  for (let ms = 0; ms <= 3000; ms += 500) {
    await runUntil(ms);
    receive(2, 'appendEntries term=2');
  }
  t.strictSame(take(/tick/), ['step tick'], 'only the one at the start');
  await runUntil(3001);
  receive(2, 'timeoutNow term=2 last=1 lastTerm=1');
  await runUntil(3100);
  t.strictSame([take(/tick/), timers.size], [[], 1]);
  await runUntil(3101);
  t.strictSame([take(/tick/), timers.size], [['step tick'], 1], 'the candidate asks again');
  deps.onSettle = () => void driver.stop();
  driver.request({ type: 'read', ticket: 1 });
  t.equal(timers.size, 0);
});

t.test('committed entries come from memory, or from the disk after their eviction', async (t) => {
  const committed = async (logMemoryBytes: number, onDisk: number[], maxBytes: number) => {
    const { driver, store } = await benchOf(alone, { logMemoryBytes }).start();
    store.readEntries = async () => onDisk.map((at) => entryAt(at));
    const range = await driver.committed(index(1), maxBytes);
    return [range?.commitIndex, range?.entries?.map((entry) => entry.index)];
  };
  t.strictSame(await committed(1000, [], 1000), [2, [1, 2]]);
  t.strictSame(await committed(0, [1, 2, 3], 1000), [2, [1, 2]], 'entry 3 is not committed');
  t.strictSame(await committed(0, [1, 2, 3], 8), [2, [1]]);
  t.strictSame(await committed(0, [], 1000), [2, undefined], 'the files have been removed');
});

t.test('the latest snapshot can be opened, if there is one', async (t) => {
  const { driver, store } = await benchOf(alone).start();
  t.equal(await driver.openSnapshot(), undefined);
  driver.wantSnapshot();
  await settled();
  const data = newData();
  store.openSnapshot = async () => data;
  t.strictSame(await driver.openSnapshot(), { meta: { ...metaAt(2, 1, alone), term: 2 }, data });
});

t.test('a state machine that cannot be captured costs only the snapshot', async (t) => {
  const { deps, driver, propose, take, writeAll } = await benchOf(alone).start();
  deps.machine.takeSnapshot = failure;
  driver.wantSnapshot();
  await settled();
  propose(1);
  await writeAll();
  t.strictSame(take(/^(warn|fatal)|taken/).sort(), ['step snapshot not taken', 'warn']);
  t.has(driver.status(), { commitIndex: 3, snapshotIndex: 0 });
});

t.test('a snapshot that the follower does not need is released', async (t) => {
  const { install } = await benchOf(three).start();
  t.equal((await install(1)).released, 1);
});

t.test('a snapshot that cannot be restored is fatal, and stops the driver', async (t) => {
  const { deps, install, take, write } = await benchOf(three).start();
  deps.machine.restore = failure;
  t.equal((await install(9)).released, 1);
  await write();
  t.strictSame(take(/^(fatal|send)/), ['fatal Error: bad disk']);
});

t.test('no snapshot is taken while one is being restored', async (t) => {
  const { deps, driver, install, take, write } = await benchOf(three).start();
  const restore = deferred();
  deps.machine.restore = () => restore.promise;
  await install(9);
  await write();
  const attempt = async () => {
    await settled();
    driver.filesDamaged();
    await settled();
    return take(/taken/);
  };
  t.strictSame(await attempt(), ['step snapshot not taken']);
  restore.resolve();
  t.match(await attempt(), [/snapshot taken 9/]);
});

/** A leader whose standby needs snapshot 9, and says so when `reject` is called. */
async function shippingBench() {
  const disk = { snapshot: metaAt(9, 1, withStandby), entries: [] };
  const bench = await benchOf(withStandby, { inquiryMs: Number.POSITIVE_INFINITY }, disk).start();
  const reject = async () => {
    bench.receive(2, 'appendEntriesResult term=2 rejected=9 last=0');
    await settled();
    return bench.take(/shipped|^error/);
  };
  return { ...bench, reject };
}

t.test('Raft hears whether a snapshot was sent, and the snapshot is released', async (t) => {
  for (const [send, expected] of [
    [async () => true, ['step snapshot shipped to 2']],
    [async () => false, ['step snapshot not shipped to 2']],
    [failure, ['error', 'step snapshot not shipped to 2']],
  ] as const) {
    const { deps, driver, reject, store } = await shippingBench();
    const data = newData();
    store.openSnapshot = async () => data;
    deps.transport.sendSnapshot = () => {
      // Without this, the leader would try again at once.
      driver.unreachable(id(2));
      return send();
    };
    t.strictSame([await reject(), data.released], [expected, 1]);
  }
});

t.test('a keepalive counts as contact with a follower that receives a snapshot', async (t) => {
  const { deps, driver, reject, runUntil } = await shippingBench();
  deps.transport.sendSnapshot = () => new Promise(() => {});
  await reject();
  await runUntil(500);
  driver.snapshotKeepalive(id(2), term(2));
  t.equal(driver.status().peers[0].heardAt, 500);
});

t.test('a snapshot is sent through its watcher, if there is one', async (t) => {
  const [stored, watched] = [newData(), newData()];
  for (const watcher of [undefined, () => watched]) {
    const { deps, reject, store } = await shippingBench();
    const sent: unknown[] = [];
    store.openSnapshot = async () => stored;
    deps.watchSnapshot = watcher;
    deps.transport.sendSnapshot = async (_to, _term, { data }) => sent.push(data) > 0;
    await reject();
    t.equal(sent[0], watcher ? watched : stored);
  }
});

t.test('the store is told which entries a follower needs after its snapshot', async (t) => {
  const { driver, note, reject, store, take } = await shippingBench();
  store.writeSnapshot = async ({ neededFrom }) => {
    note(`keep ${neededFrom}`);
    return 0;
  };
  await reject();
  driver.wantSnapshot();
  await settled();
  t.strictSame(take(/^keep/), ['keep 9']);
});

t.test('a lost snapshot is not replaced if a newer one has been taken meanwhile', async (t) => {
  const { driver, reject, runUntil, store, take } = await shippingBench();
  store.openSnapshot = failure;
  await reject();
  driver.wantSnapshot();
  await settled();
  await runUntil(reopenDelayMs);
  t.strictSame(take(/damaged|shipped/), ['step snapshot not shipped to 2']);
});

/** The only voter, which must read entry 2 from the disk in order to apply it. */
function replayingBench() {
  const older = [entryAt(1, alone), released(entryAt(2), plainFormat)];
  return benchOf(alone, {}, { older, entries: [entryAt(3)] });
}

t.test('a long log is read only as fast as the state machine applies it', async (t) => {
  const { deps, start, store, take } = replayingBench();
  const capacity = deferred();
  deps.machineHasCapacity = () => capacity.promise;
  store.readEntries = async (from) => [entryAt(from)];
  await start();
  t.strictSame(take(/^(apply|fatal)/), ['apply 1']);
  capacity.resolve();
  await settled();
  t.strictSame(take(/^(apply|fatal)/), ['apply 2,3,4']);
});

t.test('an entry that cannot be read for the state machine is fatal, until a stop', async (t) => {
  const fatal = `fatal ${restartNeeded}`;
  for (const [read, stops, expected] of [
    [async () => [], false, [fatal]],
    [failure, false, ['error', fatal]],
    [async () => [], true, []],
    [failure, true, []],
  ] as const) {
    const { driver, start, store, take } = replayingBench();
    store.readEntries = () => {
      if (stops) void driver.stop();
      return read();
    };
    await start();
    t.strictSame(take(/^(error|fatal|step read)/), expected);
  }
});

t.test('a read for a follower does not wait for the state machine, and may fail', async (t) => {
  const bench = await benchOf(withStandby, { logMemoryBytes: 0 }).start();
  bench.deps.machineHasCapacity = () => new Promise(() => {});
  bench.store.readEntries = failure;
  bench.receive(2, 'appendEntriesResult term=2 rejected=1 last=0');
  await settled();
  t.strictSame(bench.take(/^(error|fatal|step read)/), ['error', 'step read [] for 2']);
});
