import type { ServerId } from '../../../src/raft/types.ts';
import type { Host } from './host.ts';
import { machineScenarios } from './machine-scenarios.ts';
import type { Scenario } from './scenario.ts';
import { isClosedSegment, type Stage } from './stage.ts';
import { electionTimeoutMs } from './world-settings.ts';

/** Three entries of this size fill one of the scenarios' 4 KiB log segments. */
const largeBytes = 1200;

const noSnapshots = { snapshotThreshold: 1000 };
const frequentSnapshots = { snapshotThreshold: 3, snapshotTrailing: 0 };
/** Without writes, all logs stay equal, so any server can win an election. */
const onlyReaders = { readPercent: 100 };
const busyWriters = { clients: 6, maxThinkMs: 4, readPercent: 30 };

const storageScenarios = {
  'power cuts during snapshots': {
    servers: 1,
    raft: { snapshotThreshold: 3, snapshotTrailing: 5 },
    async play(stage) {
      const [server] = stage.cast();
      await stage.keep(stage.random.int(5, 40), () => stage.write(server, 1, 100));
      stage.restart(server, 'power cut');
    },
  },
  'a power cut while old segments are removed': {
    servers: 1,
    raft: { snapshotThreshold: 16, snapshotTrailing: 0 },
    clients: onlyReaders,
    // Allow time for only one round of the script. This scenario needs a snapshot that removes all
    // of the server's closed segments, and only the first snapshot does that.
    faultyMs: 400,
    async play(stage) {
      const [server] = stage.cast();
      const index = () => server.life?.service.index ?? 0;
      while (index() < 16) {
        const before = index();
        stage.write(server, 1, largeBytes);
        await stage.until(() => index() > before, 1);
      }
      // Write one more entry, which goes into the open segment. That segment's name does not
      // include its first index, so recovery has to derive the index from the other files.
      await stage.wait(2);
      stage.write(server);
      await stage.until(() => !server.disk.paths.some(isClosedSegment), 0.2);
      stage.restart(server, 'power cut');
    },
  },
  'a power cut after a vote': {
    servers: 1,
    async play(stage) {
      const [server] = stage.cast();
      stage.restart(server, 'kill');
      await stage.untilCue(server, 'stores a vote');
      await stage.wait(0, 20);
      stage.restart(server, 'power cut');
    },
  },
  'a kill during a vote, and then a power cut': {
    servers: 1,
    async play(stage) {
      const [server] = stage.cast();
      stage.restart(server, 'kill');
      await stage.untilCue(server, 'stores a vote');
      await stage.wait(0, 3);
      stage.restart(server, 'kill');
      await stage.untilCue(server, 'has started');
      stage.restart(server, 'power cut');
    },
  },
  'a power cut while a follower learns of a new term': {
    raft: noSnapshots,
    clients: onlyReaders,
    async play(stage) {
      const [leader, successor, follower] = stage.cast();
      stage.separate(follower, leader, successor);
      stage.nemesis.operators.handOver(leader, successor.id);
      // Reconnect the follower once the election is under way. It thus misses only the vote
      // request, and the next message that it receives carries both a new term and an entry.
      await stage.untilCue(leader, 'stores a vote');
      stage.nemesis.repairNetwork();
      await stage.untilCue(follower, 'stores a vote');
      await stage.wait(0, 5);
      stage.restart(follower, 'power cut');
    },
  },
  'a power cut while a snapshot is installed': {
    raft: { snapshotThreshold: 8, snapshotTrailing: 0 },
    async play(stage) {
      const follower = await leaveBehind(stage, 10);
      await stage.untilCue(follower, 'installs a snapshot');
      await stage.wait(0, 12);
      stage.restart(follower, 'power cut');
    },
  },
  'a follower catches up from the log on disk': {
    raft: noSnapshots,
    play: async (stage) => void (await leaveBehind(stage, 12, { bytes: 100 })),
  },
  'a power cut while a deposed leader truncates its log': {
    raft: noSnapshots,
    faultyMs: 2000,
    async play(stage) {
      const [deposed] = await diverge(stage, largeBytes);
      stage.nemesis.repairNetwork();
      // Half of the time, cut the power while the deposed leader is truncating its log. Otherwise
      // cut it after the truncation.
      if (stage.random.int(0, 1) === 0) await stage.untilCue(deposed, 'removes a segment');
      else await stage.wait(electionTimeoutMs);
      await stage.wait(0, 4);
      stage.restart(deposed, 'power cut');
    },
  },
} satisfies Record<string, Scenario>;

const raftScenarios = {
  'a deposed leader returns after two elections': {
    raft: noSnapshots,
    async play(stage) {
      const [, successor, third] = await diverge(stage);
      stage.nemesis.operators.handOver(successor, third.id);
      await stage.untilLeads(third);
      stage.nemesis.repairNetwork();
      await stage.wait(electionTimeoutMs);
    },
  },
  'a deposed leader with the longest log runs for election': {
    raft: noSnapshots,
    async play(stage) {
      const [deposed, successor, third] = await diverge(stage);
      successor.crash('kill');
      stage.nemesis.repairNetwork();
      await stage.untilLeads(deposed, third);
    },
  },
  'a leader loses entries that only one follower has': {
    servers: 5,
    raft: noSnapshots,
    async play(stage) {
      const [leader, follower] = stage.cast();
      const majority = stage.hosts.filter((host) => host !== leader && host !== follower);
      stage.separate(leader, ...majority);
      stage.separate(follower, ...majority);
      stage.write(leader, 3);
      await stage.untilLeads(...majority);
    },
  },
  'two servers run for election at once': {
    clients: onlyReaders,
    hasTies: true,
    servers: 5,
    async play(stage) {
      const [leader, voter] = stage.cast();
      stage.restart(leader, 'kill');
      await stage.untilCue(voter, 'stores a vote');
    },
  },
  'the members change during writes': {
    raft: frequentSnapshots,
    async play(stage) {
      const [leader] = stage.cast();
      stage.write(leader, 3);
      await stage.wait(0, 4);
      toggleSpare(stage, leader, 8);
      toggleSpare(stage, leader, 9);
    },
  },
  'a leader demotes itself during writes': {
    hasThreads: true,
    async play(stage) {
      const [leader, ...others] = stage.cast();
      const { operators } = stage.nemesis;
      operators.change(leader, { kind: 'assign', id: leader.id, role: 'standby' });
      await stage.keep(30, () => stage.write(leader));
      const successor = await stage.untilLeads(...others);
      await stage.keep(30, () => stage.write(successor));
      operators.change(successor, { kind: 'assign', id: leader.id, role: 'voter' });
      await stage.wait(electionTimeoutMs);
    },
  },
  'a leader hands over during writes': {
    hasThreads: true,
    async play(stage) {
      const [leader, successor] = stage.cast();
      leader.life?.holdUp(30);
      stage.nemesis.operators.handOver(leader, successor.id);
      await stage.keep(30, () => stage.write(leader));
      await stage.untilLeads(successor);
    },
  },
  'a leader is asked to change the members as soon as it is elected': {
    async play(stage) {
      const [leader, successor] = stage.cast();
      stage.nemesis.operators.handOver(leader, successor.id);
      await stage.until(() => successor.life?.transition?.state === 'leader', 0.3);
      toggleSpare(stage, successor, 9);
    },
  },
  'a follower gets many entries while it restores a snapshot': {
    raft: frequentSnapshots,
    maxRestoreMs: 4 * electionTimeoutMs,
    async play(stage) {
      const [leader] = stage.cast();
      await stage.untilCue(await leaveBehind(stage, 6), 'installs a snapshot');
      await stage.keep(30, () => stage.write(leader));
    },
  },
  'a bare majority must serve clients': {
    faultyMs: 300,
    network: { kind: 'sockets' },
    endsWithOutage: true,
  },
} satisfies Record<string, Scenario>;

const leaseScenarios = {
  'the last follower of a leader restarts': {
    clients: onlyReaders,
    async play(stage) {
      const [leader, candidate, follower] = await loseOneFollower(stage);
      stage.separate(leader, follower);
      stage.restart(follower, 'kill');
      await stage.untilLeads(candidate, follower);
    },
  },
  'the last follower of a leader answers late, and is then cut off': {
    clients: onlyReaders,
    faultyMs: 2500,
    async play(stage) {
      const [leader, candidate, follower] = await loseOneFollower(stage);
      // Increase the delay gradually, so that the leader never loses its quorum.
      for (const share of [0.3, 0.6, 0.9]) {
        stage.network.slow(follower.id, leader.id, share * electionTimeoutMs);
        await stage.wait(electionTimeoutMs / 2);
      }
      stage.network.cut(leader.id, follower.id);
      await stage.untilLeads(candidate, follower);
    },
  },
  'a leader hears late that its handover has succeeded': {
    hasThreads: true,
    play: handOverUnheard,
  },
  'a leader of SQL hears late that its handover has succeeded': {
    kind: 'sql',
    play: handOverUnheard,
  },
  'a main thread misses that leadership was lost and regained': {
    hasThreads: true,
    raft: noSnapshots,
    clients: onlyReaders,
    async play(stage) {
      const [leader, first, second] = stage.cast();
      leader.life?.holdUp(5 * electionTimeoutMs);
      stage.separate(leader, first, second);
      const successor = await stage.untilLeads(first, second);
      stage.nemesis.repairNetwork();
      await stage.keep(20, () => stage.write(successor));
      await stage.until(() => leader.life?.transition?.leader?.id === successor.id);
      stage.nemesis.operators.handOver(successor, leader.id);
      await stage.untilLeads(leader);
      stage.write(leader);
      await stage.until(() => leader.life?.consensus.latest.term === leader.life?.transition?.term);
    },
  },
  'followers serve reads while main threads are busy': {
    hasThreads: true,
    hasFollowerReads: true,
    clients: { clients: 4, maxThinkMs: 10, readPercent: 50 },
    async play(stage) {
      const [leader, follower] = stage.cast();
      leader.life?.holdUp(30);
      await stage.wait(40);
      // By now the leader's response to a follower read is probably in flight. Stall the follower's
      // main thread, so that it receives that response late.
      follower.life?.holdUp(2 * electionTimeoutMs);
      follower.stalled = true;
      await stage.wait(electionTimeoutMs, 1.5 * electionTimeoutMs);
      follower.stalled = false;
    },
  },
} satisfies Record<string, Scenario>;

const sqlScenarios = {
  'many clients write SQL at once': {
    kind: 'sql',
    faultyMs: 500,
    clients: busyWriters,
    raft: noSnapshots,
    sql: { stepsHere: 0, hasParts: false },
  },
  'many clients write on SQL threads at once': {
    kind: 'sql',
    faultyMs: 500,
    clients: { ...busyWriters, registers: 4 },
    raft: noSnapshots,
    sql: { stepsHere: 3, hasParts: false },
  },
  'a leader dies between the parts of a transaction': {
    kind: 'sql',
    raft: { ...noSnapshots, maxMessageEntries: 1, maxInflightMessages: 1 },
    sql: { hasParts: true },
    async play(stage) {
      const [leader] = stage.cast();
      stage.write(leader, 1, 8 * 4096);
      await stage.wait(10, 25);
      stage.restart(leader, 'power cut');
    },
  },
  'a leader is cut off when only the first parts are committed': {
    kind: 'sql',
    raft: { ...noSnapshots, maxMessageEntries: 1, maxInflightMessages: 16, batchIntervalMs: 0 },
    clients: onlyReaders,
    sql: { hasParts: true },
    async play(stage) {
      const [leader, ...others] = stage.cast();
      const before = leader.life?.service.index;
      stage.write(leader, 1, 4 * 4096);
      await stage.until(() => leader.life?.service.index !== before, 0.2);
      for (const { id } of others) stage.network.cut(id, leader.id);
      await stage.untilLeads(...others);
    },
  },
  'a follower gets snapshots while transactions have parts': {
    kind: 'sql',
    raft: frequentSnapshots,
    sql: { hasParts: true },
    async play(stage) {
      const [leader, follower] = stage.cast();
      stage.write(leader, 1, 4 * 4096);
      await stage.wait(20, 60);
      stage.restart(follower, 'kill');
    },
  },
  'a server becomes leader while it restores a snapshot': {
    kind: 'sql',
    raft: frequentSnapshots,
    maxRestoreMs: 4 * electionTimeoutMs,
    async play(stage) {
      const [leader] = stage.cast();
      const follower = await leaveBehind(stage, 6);
      await stage.untilCue(follower, 'installs a snapshot');
      stage.nemesis.operators.handOver(leader, follower.id);
      await stage.untilLeads(follower);
      await stage.keep(30, () => stage.clients.probe(follower.id));
    },
  },
  'a server needs a second snapshot while it restores the first': {
    kind: 'sql',
    raft: frequentSnapshots,
    maxRestoreMs: 8 * electionTimeoutMs,
    faultyMs: 1600,
    async play(stage) {
      const [leader, follower] = stage.cast();
      for (let snapshots = 0; snapshots < 3; snapshots++) {
        await leaveBehind(stage, 12, { follower });
        await stage.untilCue(follower, 'installs a snapshot');
        await stage.keep(20, () => stage.write(leader));
      }
    },
  },
  'connections of exactly-once clients break often': {
    kind: 'once',
    faultyMs: 1000,
    raft: noSnapshots,
    clients: { clients: 2, maxThinkMs: 4, brokenPercent: 25 },
  },
  'the table of outcomes is removed while writes are in doubt': {
    kind: 'once',
    faultyMs: 2000,
    raft: noSnapshots,
    clients: { clients: 3, maxThinkMs: 4, brokenPercent: 15, removalPercent: 50 },
  },
  'exclusive leases change hands while leaders fail': {
    kind: 'leases',
    faultyMs: 8000,
    async play(stage) {
      // A new leader grants no write lock to page clients for half a second.
      await stage.wait(300, 1500);
      const [leader, ...others] = stage.cast();
      const fault = stage.random.int(0, 2);
      if (fault === 0) stage.separate(leader, ...others);
      else stage.restart(leader, fault === 1 ? 'kill' : 'power cut');
      await stage.wait(100, 1200);
    },
  },
  'concurrent transactions risk write skew': contention('write skew'),
  'concurrent transactions risk phantoms': contention('phantoms'),
  'concurrent transactions risk duplicate keys': contention('unique indexes'),
  'concurrent transactions risk orphans': contention('(foreign keys)'),
  'concurrent transactions risk lost updates': contention('lost updates'),
} satisfies Record<string, Scenario>;

const all = {
  ...storageScenarios,
  ...machineScenarios,
  ...raftScenarios,
  ...leaseScenarios,
  ...sqlScenarios,
};

export type ScenarioName = keyof typeof all;

/**
 * The directed scenarios by name. The real code must pass them all. A planted bug can name the
 * scenario that exposes it.
 */
export const scenarios: Readonly<Record<ScenarioName, Scenario>> = all;

/**
 * Returns a fault-free scenario in which all clients run concurrent transactions that compete over
 * one invariant from test/suites/serializability/rules.ts. `rule` is a substring of that invariant's name.
 */
function contention(rule: string): Scenario {
  return { kind: 'concurrent', rule, faultyMs: 600, clients: busyWriters, raft: noSnapshots };
}

/** Isolates a follower while the others commit `writes` entries, and returns that follower. */
async function leaveBehind(
  stage: Stage,
  writes: number,
  { follower, bytes = largeBytes }: { follower?: Host; bytes?: number } = {},
): Promise<Host> {
  const [leader, first] = stage.cast();
  const absent = follower ?? first;
  stage.separate(absent, ...stage.hosts.filter((host) => host !== absent));
  const index = () => leader.life?.service.index ?? 0;
  const goal = index() + writes;
  while (index() < goal) {
    stage.cast();
    stage.write(leader, 2, bytes);
    await stage.wait(8);
  }
  // Give the others time to write their snapshots.
  await stage.wait(20);
  stage.nemesis.repairNetwork();
  return absent;
}

/**
 * Isolates the leader, which then appends a membership change and many commands that are never
 * committed. Resolves once the others have elected a successor.
 */
async function diverge(
  stage: Stage,
  bytes = 0,
): Promise<[deposed: Host, successor: Host, third: Host]> {
  const [leader, first, second] = stage.cast();
  stage.separate(leader, first, second);
  toggleSpare(stage, leader, 9);
  await stage.keep(40, () => stage.write(leader, 1, bytes));
  const successor = await stage.untilLeads(first, second);
  return [leader, successor, successor === first ? second : first];
}

/**
 * Makes a harmless membership change: adds or removes a spare member that does not exist as a
 * simulated host. Spares do not vote, so the quorum is unchanged.
 */
function toggleSpare(stage: Stage, leader: Host, number: number): void {
  const id = BigInt(number) as ServerId;
  const { servers = [] } = leader.life?.consensus.latest.configuration ?? {};
  stage.nemesis.operators.change(
    leader,
    servers.some((server) => server.id === id)
      ? { kind: 'remove', id }
      : { kind: 'add', id, address: `spare${number}:9001` },
  );
}

/**
 * Cuts the leader off from one follower until that follower starts campaigning. In this
 * three-server cluster, the leader's lease then depends on the remaining follower alone.
 */
async function loseOneFollower(
  stage: Stage,
): Promise<[leader: Host, candidate: Host, follower: Host]> {
  const [leader, candidate, follower] = stage.cast();
  stage.separate(leader, candidate);
  await stage.wait(2 * electionTimeoutMs);
  return [leader, candidate, follower];
}

/** Sends reads and writes to the old leader while its successor is already committing. */
async function handOverUnheard(stage: Stage): Promise<void> {
  const [leader, successor, third] = stage.cast();
  stage.clients.probe(leader.id);
  await stage.wait(10);
  const delayMs = stage.random.int(0.5 * electionTimeoutMs, 0.8 * electionTimeoutMs);
  for (const { id } of [successor, third]) stage.network.slow(id, leader.id, delayMs);
  stage.nemesis.operators.handOver(leader, successor.id);
  stage.write(leader);
  await stage.keep(electionTimeoutMs, () => {
    stage.clients.probe(leader.id);
    if (successor.life?.service.leadingTerm !== undefined) stage.write(successor);
  });
}
