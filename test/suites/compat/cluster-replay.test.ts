// Plan: long

import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import t, { type Test } from 'tap';
import { ciOnly, sampleOf } from '../../support/settings.ts';
import { handshake, type Received, request, WireConnection } from '../../support/wire.ts';
import { cNodeMissing } from '../interop/c-node.ts';
import { type Kind, MixedCluster } from '../mixed/mixed-cluster.ts';
import { intended, intendedDifferences } from './intended-differences.ts';
import { type Recorded, type RecordingSet, recording, substituted } from './recordings.ts';
import { type Cast, type Comparison, isSame, replayOn } from './replay.ts';

// Allow extra time, because one case promotes an offline server and the leader takes 50 s to give
// up.
t.setTimeout(300_000);

/** A recording of a cluster, and how to replay it. */
interface ClusterRecording {
  readonly file: string;
  /** Server 1's port in the recording. The other servers have consecutive ports. */
  readonly firstPort: Record<RecordingSet, number>;
  /**
   * `servers` is the number of servers to start. The first `voters` of them form the initial
   * cluster, and requests in the recording add the rest.
   */
  readonly servers: number;
  readonly voters: number;
  /** Returns the number of the server that a recorded connection goes to. */
  serverOf(connection: string): number;
  /** Actions to run before a case's request is sent, keyed by case name. */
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
 * As in the recording, writes do not wait for the write lock. Slow-disk handover is disabled,
 * because a leader change would alter the responses.
 */
const flags = ['--busy-timeout', '0', '--slow-disk-handover', '0'];
/**
 * The election timeout is 15 times this latency, or 1.5 s. It has to be that long because some
 * requests must arrive after a server is killed but before the others notice.
 */
const latencyMs = 100;
const firstPort = 22400;
/** The wire code of the standby role. */
const standby = 1;
const settlingMs = 10_000;
const warnAfterMs = 90_000;
/**
 * The wire codes of the LEADER, DUMP and CLUSTER requests. Their responses depend on what the
 * server has learned from its peers, so the replay lets the cluster settle before it sends them.
 */
const settling = [0, 15, 16];

t.test(
  'the servers of a cluster give the recorded answers of C dqlite 1.18.6',
  { ...ciOnly, timeout: 200_000 },
  async (t) => {
    const chosen = sampleOf('CLUSTER_RECORDINGS', recordings, 1);
    const files = await Promise.all(
      chosen.map(async (one, i) => {
        const comparisons = await play(t, one, 'master-1.18.6', 'dqlited', firstPort + 10 * i);
        return { file: one.file, comparisons };
      }),
    );
    const met = new Set<unknown>();
    for (const { file, comparisons } of files) {
      const different = comparisons.filter((one) => !one.equal && !isWriteThatWaited(one));
      const unexplained = different.filter((one) => intended(file, one) === undefined);
      t.same(unexplained, [], `${file}: ${comparisons.length} answers`);
      for (const one of different) met.add(intended(file, one));
    }
    const rows = intendedDifferences.filter((row) => chosen.some(({ file }) => file === row.file));
    t.same(
      rows.filter((row) => !met.has(row)),
      [],
      'every intended difference was seen',
    );
  },
);

// This validates the replay itself: C servers of the recorded version must return the recorded
// responses.
t.test(
  'C servers give the recorded answers of their own version',
  { skip: cNodeMissing() ?? false, timeout: 100_000 },
  async (t) => {
    // Skip this recording, which takes 50 s and adds no coverage of the replay.
    const chosen = recordings.filter(({ file }) => file !== '10-assign-timeout');
    await Promise.all(
      chosen.map(async (one, i) => {
        const comparisons = await play(t, one, 'debian-1.11.1', 'C', firstPort + 50 + 10 * i);
        const different = comparisons.filter((found) => !found.equal && !isChance(found));
        t.same(different, [], `${one.file}: ${comparisons.length} answers`);
      }),
    );
  },
);

t.test('servers connect to each other like C servers 1.18.6', { timeout: 60_000 }, async (t) => {
  const dialled = recording('master-1.18.6', '23-raft-connect');
  const cluster = await MixedCluster.create(t, { firstPort: firstPort + 90 });
  const { port, address } = await cluster.add('dqlited');
  for (let server = 2; server <= 3; server++) await cluster.add('dqlited', 'spare');
  /**
   * Replaces the recorded addresses with this cluster's, because a server accepts peer connections
   * only from members.
   */
  const fromHere = (greeting: Buffer): Buffer =>
    cluster.members.reduce(
      (bytes, member, i) => substituted(bytes, `127.0.0.1:${30110 + i}`, member.address),
      greeting,
    );

  await t.test(
    'a server accepts the first bytes of a C server, and does not respond',
    async (t) => {
      const wires: WireConnection[] = [];
      for (const label of new Set(dialled.map(({ connection }) => connection))) {
        const server = Number(/^to-node(\d)/.exec(label)?.[1]);
        const wire = await WireConnection.connect(cluster.members[server - 1]?.port ?? 0);
        wires.push(wire);
        for (const one of dialled) if (one.connection === label) wire.send(fromHere(one.bytes));
      }
      const responses = await Promise.all(wires.map((wire) => wire.receive(300)));
      for (const wire of wires) wire.destroy();
      t.ok(
        responses.every(({ kind }) => kind === 'silent'),
        `${responses.length} connections`,
      );
      t.ok((await ask(port, request.leader())).includes(address), 'the cluster still works');
      t.same(cluster.losses(), []);
    },
  );

  await t.test('a server sends the same first bytes as a C server', async (t) => {
    const recorded = dialled.filter(({ connection }) => connection === 'to-node2 conn1');
    const said = Buffer.concat(recorded.map(({ bytes }) => bytes));
    const peer = createServer().listen(0, '127.0.0.1');
    t.teardown(() => peer.close());
    await once(peer, 'listening');
    const heard = firstBytes(peer, said.length);
    const { port: peerPort } = peer.address() as AddressInfo;
    await ask(port, request.add(4, `127.0.0.1:${peerPort}`));
    await ask(port, request.assign(4, standby));

    // The position of the message's length field, which the comparison ignores. Our message may be
    // longer than the recorded one, because it appends the cluster name, which C servers ignore.
    const length = { at: 8, bytes: 4 };
    const withoutLength = (bytes: Buffer): Buffer =>
      Buffer.concat([bytes.subarray(0, length.at), bytes.subarray(length.at + length.bytes)]);
    t.same(withoutLength(await heard), withoutLength(fromHere(said)));
  });
});

/**
 * Matches the response to a write that was held back during a leadership transfer. If the leader
 * abandons the transfer, the write starts, and then fails when the leader steps down.
 */
function isWriteThatWaited({ case: name, actual }: Comparison): boolean {
  return name === 'write during transfer' && /^FAILURE 10 ".*leadership lost"$/.test(actual);
}

/**
 * Matches the two cases whose responses vary even on a C server. They depend on whether the leader
 * first loses its quorum or first abandons its leadership transfer.
 */
function isChance({ case: name }: Comparison): boolean {
  return name === 'transfer to dead node' || name === 'write without quorum';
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
  const options = { firstPort, latencyMs, snapshotEvery: 1024, apart: true, flags };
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
    patienceMs: warnAfterMs,
  };
  return replayOn(recording(set, file), cast);
}

/**
 * For a request type in `settling`, waits until the server would return the recorded response.
 * During recording, the servers had time to synchronize before each request.
 */
async function settle(
  port: number,
  { bytes }: Recorded,
  expected: Received | undefined,
): Promise<void> {
  if (expected?.kind !== 'message' || !settling.includes(bytes.readUInt8(4))) return;
  await until(async () => isSame(expected, { kind: 'message', bytes: await ask(port, bytes) }));
}

/**
 * Waits up to 10 s for `condition`. A timeout is not an error here, since the response comparison
 * will then fail.
 */
async function until(condition: () => Promise<boolean>): Promise<void> {
  const deadline = performance.now() + settlingMs;
  while (!(await condition()) && performance.now() < deadline) {
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

/** Returns the first `count` bytes of the first connection to `listener` that sends that many. */
async function firstBytes(listener: Server, count: number): Promise<Buffer> {
  return new Promise((resolve) => {
    listener.on('connection', (socket: Socket) => {
      let bytes = Buffer.alloc(0);
      socket.on('error', () => {});
      socket.on('data', (chunk: Buffer) => {
        bytes = Buffer.concat([bytes, chunk]);
        // Ignore connections that send fewer bytes. The leader opens one to ask for this server's
        // identity, which takes only a short request.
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
