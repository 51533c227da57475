import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import t, { type Test } from 'tap';
import { cNodeMissing } from '../interop/c-node.ts';
import { type Kind, MixedCluster } from '../mixed/mixed-cluster.ts';
import { ciOnly } from '../support/settings.ts';
import { handshake, type Received, request, WireConnection } from '../support/wire.ts';
import { intended, intendedDifferences } from './intended-differences.ts';
import { type Recorded, type RecordingSet, recording, substituted } from './recordings.ts';
import { type Cast, type Comparison, isSame, replayOn } from './replay.ts';

// One case promotes a server that is offline. The leader gives up only after 50 s.
t.setTimeout(300_000);

/** A recording of a cluster, and how to replay it. */
interface ClusterRecording {
  readonly file: string;
  /** The port of server 1 in the recording. Server 2 has the next port, and so on. */
  readonly firstPort: Record<RecordingSet, number>;
  /** How many servers to start. The first `voters` of them form the cluster; requests in the recording add the others. */
  readonly servers: number;
  readonly voters: number;
  /** The number of the server that a connection of the recording goes to. */
  serverOf(connection: string): number;
  /** What to do before the request of a case is sent, by the name of the case. */
  readonly before: Readonly<Record<string, (actions: Actions) => Promise<void>>>;
}

interface Actions {
  /** Waits until a server is the leader. */
  waitUntilLeader(server: number): Promise<void>;
  /** Waits until a server knows the leader. */
  waitUntilLeaderKnown(server: number): Promise<void>;
  kill(server: number): Promise<void>;
}

const recordings: readonly ClusterRecording[] = [
  {
    file: '08-cluster',
    firstPort: { 'master-1.18.6': 29607, 'debian-1.11.1': 29807 },
    servers: 3,
    voters: 1,
    serverOf: (connection) => (/^(to2|new leader)/.test(connection) ? 2 : 1),
    before: {
      'leader at standby': (actions) => actions.waitUntilLeaderKnown(2),
      'old conn when node leads again: exec_sql': (actions) => actions.waitUntilLeader(1),
      'transfer to dead node': (actions) => actions.kill(2),
    },
  },
  {
    file: '09-write-quorum-loss',
    firstPort: { 'master-1.18.6': 29610, 'debian-1.11.1': 29810 },
    servers: 2,
    voters: 1,
    serverOf: () => 1,
    before: { 'write in flight when quorum is lost': (actions) => actions.kill(2) },
  },
  {
    file: '10-assign-timeout',
    firstPort: { 'master-1.18.6': 29620, 'debian-1.11.1': 29820 },
    servers: 1,
    voters: 1,
    serverOf: () => 1,
    before: {},
  },
  {
    file: '22-go-dqlite-v3-redirect',
    firstPort: { 'master-1.18.6': 30110, 'debian-1.11.1': 30210 },
    servers: 3,
    voters: 3,
    serverOf: (connection) => Number(/^to-node(\d)/.exec(connection)?.[1]),
    before: {},
  },
];

/**
 * A write does not wait for the write lock, as in the recording. A leader with a slow disk keeps leadership: another
 * leader would give other answers than the recording.
 */
const flags = ['--busy-timeout', '0', '--slow-disk-handover', '0'];
/** With this latency the election timeout is 1.5 s. Some requests must arrive within it after a server is killed. */
const LATENCY_MS = 100;
const FIRST_PORT = 22400;
/** The number of the role in requests. */
const STANDBY = 1;
const SETTLING_MS = 10_000;
const PATIENCE_MS = 90_000;
/** The types of LEADER, DUMP and CLUSTER. Their answers depend on what the server has heard from the others. */
const SETTLING = [0, 15, 16];

t.test(
  'the servers of a cluster give the recorded answers of C dqlite 1.18.6',
  { ...ciOnly, timeout: 200_000 },
  async (t) => {
    const files = await Promise.all(
      recordings.map(async (one, i) => {
        const comparisons = await play(t, one, 'master-1.18.6', 'dqlited', FIRST_PORT + 10 * i);
        return { file: one.file, comparisons };
      }),
    );
    const met = new Set<unknown>();
    const gaveUp = files.some(({ comparisons }) => comparisons.some(hasGivenUpTransfer));
    for (const { file, comparisons } of files) {
      const different = comparisons.filter(
        (one) => !one.equal && !(gaveUp && isWriteThatWaited(one)),
      );
      const unexplained = different.filter((one) => intended(file, one) === undefined);
      t.same(unexplained, [], `${file}: ${comparisons.length} answers`);
      for (const one of different) met.add(intended(file, one));
    }
    const rows = intendedDifferences.filter((row) =>
      recordings.some(({ file }) => file === row.file),
    );
    t.same(
      rows.filter((row) => !met.has(row) && !(gaveUp && row.case === transferCase)),
      [],
      'every intended difference was seen',
    );
  },
);

// This tests the replay itself: C servers of the recorded version must give the recorded answers.
t.test(
  'C servers give the recorded answers of their own version',
  { skip: cNodeMissing() ?? ciOnly.skip, timeout: 100_000 },
  async (t) => {
    // This recording takes 50 s and would not test the replay any better.
    const chosen = recordings.filter(({ file }) => file !== '10-assign-timeout');
    await Promise.all(
      chosen.map(async (one, i) => {
        const comparisons = await play(t, one, 'debian-1.11.1', 'C', FIRST_PORT + 50 + 10 * i);
        const different = comparisons.filter((found) => !found.equal && !isChance(found));
        t.same(different, [], `${one.file}: ${comparisons.length} answers`);
      }),
    );
  },
);

t.test('servers connect to each other like C servers 1.18.6', { timeout: 60_000 }, async (t) => {
  const dialled = recording('master-1.18.6', '23-raft-connect');
  const cluster = await MixedCluster.create(t, { firstPort: FIRST_PORT + 90 });
  const { port, address } = await cluster.add('dqlited');
  for (let server = 2; server <= 3; server++) await cluster.add('dqlited', 'spare');
  /** Replaces the recorded addresses by those of this cluster, because a server accepts only connections of members. */
  const fromHere = (greeting: Buffer): Buffer =>
    cluster.members.reduce(
      (bytes, member, i) => substituted(bytes, `127.0.0.1:${30110 + i}`, member.address),
      greeting,
    );

  await t.test('a server accepts the first bytes of a C server, and does not answer', async (t) => {
    const wires: WireConnection[] = [];
    for (const label of new Set(dialled.map(({ connection }) => connection))) {
      const server = Number(/^to-node(\d)/.exec(label)?.[1]);
      const wire = await WireConnection.connect(cluster.members[server - 1]?.port ?? 0);
      wires.push(wire);
      for (const one of dialled) if (one.connection === label) wire.send(fromHere(one.bytes));
    }
    const answers = await Promise.all(wires.map((wire) => wire.receive(300)));
    for (const wire of wires) wire.destroy();
    t.ok(
      answers.every(({ kind }) => kind === 'silent'),
      `${answers.length} connections`,
    );
    t.ok((await ask(port, request.leader())).includes(address), 'the cluster still works');
    t.same(cluster.losses(), []);
  });

  await t.test('a server sends the same first bytes as a C server', async (t) => {
    const recorded = dialled.filter(({ connection }) => connection === 'to-node2 conn1');
    const said = Buffer.concat(recorded.map(({ bytes }) => bytes));
    const peer = createServer().listen(0, '127.0.0.1');
    t.teardown(() => peer.close());
    await once(peer, 'listening');
    const heard = firstBytes(peer, said.length);
    const { port: peerPort } = peer.address() as AddressInfo;
    await ask(port, request.add(4, `127.0.0.1:${peerPort}`));
    await ask(port, request.assign(4, STANDBY));

    // The message may be longer: the name of the cluster follows, which C servers ignore.
    const LENGTH = { at: 8, bytes: 4 };
    const withoutLength = (bytes: Buffer): Buffer =>
      Buffer.concat([bytes.subarray(0, LENGTH.at), bytes.subarray(LENGTH.at + LENGTH.bytes)]);
    t.same(withoutLength(await heard), withoutLength(fromHere(said)));
  });
});

const transferCase = 'transfer to dead node';

/**
 * In this case the leader transfers leadership to the only other voter, which is dead. After one election timeout the
 * leader gives up the transfer, and after the same time it notices that it has no majority and steps down. Either can
 * come first. The recorded server gave up the transfer first.
 */
function hasGivenUpTransfer({ case: name, equal }: Comparison): boolean {
  return name === transferCase && equal;
}

/**
 * A write waits for the end of the transfer. If the leader gives up the transfer, the write starts, and then leadership
 * is lost.
 */
function isWriteThatWaited({ case: name, actual }: Comparison): boolean {
  return name === 'write during transfer' && actual === 'FAILURE 10506 "leadership lost"';
}

/** A C server may also notice the lost majority first or give up the transfer first, so these two answers vary. */
function isChance({ case: name }: Comparison): boolean {
  return name === transferCase || name === 'write without quorum';
}

/** Starts the servers of a recording and replays it. */
async function play(
  t: Test,
  recorded: ClusterRecording,
  set: RecordingSet,
  kind: Kind,
  firstPort: number,
): Promise<Comparison[]> {
  const { file, servers, voters, serverOf, before } = recorded;
  const options = { firstPort, latencyMs: LATENCY_MS, snapshotEvery: 1024, apart: true, flags };
  const cluster = await MixedCluster.create(t, options);
  for (let server = 1; server <= servers; server++) {
    if (server <= voters) await cluster.add(kind);
    else await cluster.start(kind);
  }
  const member = (server: number) => {
    const found = cluster.members[server - 1];
    if (found === undefined) throw new Error(`no server ${server}`);
    return found;
  };
  const first = recorded.firstPort[set];
  const actions: Actions = {
    waitUntilLeader: async (server) => {
      const { port, address } = member(server);
      await until(async () => (await ask(port, request.leader())).includes(address));
    },
    waitUntilLeaderKnown: async (server) => {
      await until(async () => (await ask(member(server).port, request.leader())).length > 24);
    },
    kill: (server) => member(server).process.kill(),
  };
  const cast: Cast = {
    portOf: (connection) => member(serverOf(connection)).port,
    addresses: new Map(
      cluster.members.map(({ address }, i) => [`127.0.0.1:${first + i}`, address]),
    ),
    async before(event, expected) {
      const prepare = before[event.name];
      if (prepare !== undefined) await prepare(actions);
      else await settle(cast.portOf(event.connection), event, expected);
    },
    patienceMs: PATIENCE_MS,
  };
  return replayOn(recording(set, file), cast);
}

/**
 * Waits until the server would give the recorded answer to a request of type `SETTLING`. When the recording was made,
 * the servers had enough time to hear from each other before each request.
 */
async function settle(
  port: number,
  { bytes }: Recorded,
  expected: Received | undefined,
): Promise<void> {
  if (expected?.kind !== 'message' || !SETTLING.includes(bytes.readUInt8(4))) return;
  await until(async () => isSame(expected, { kind: 'message', bytes: await ask(port, bytes) }));
}

/** Waits until `condition` is true, for at most 10 s. If it is still false then, the comparison of the answers will fail. */
async function until(condition: () => Promise<boolean>): Promise<void> {
  const deadline = performance.now() + SETTLING_MS;
  while (!(await condition()) && performance.now() < deadline) {
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

/** The first `count` bytes of the first connection to `listener` that sends so many. */
async function firstBytes(listener: Server, count: number): Promise<Buffer> {
  return new Promise((resolve) => {
    listener.on('connection', (socket: Socket) => {
      let bytes = Buffer.alloc(0);
      socket.on('error', () => {});
      socket.on('data', (chunk: Buffer) => {
        bytes = Buffer.concat([bytes, chunk]);
        // The leader also asks who this server is, on another connection. That question is shorter, and gets no answer.
        if (bytes.length < count) return;
        socket.destroy();
        resolve(bytes.subarray(0, count));
      });
    });
  });
}

async function ask(port: number, message: Buffer): Promise<Buffer> {
  const wire = await WireConnection.connect(port);
  wire.send(Buffer.concat([handshake, message]));
  const received = await wire.receive();
  wire.destroy();
  return received.kind === 'message' ? received.bytes : Buffer.alloc(8);
}
