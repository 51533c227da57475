// A server that consists of the core alone. Usage: core-server DIRECTORY ADDRESS MEMBER...

import { randomFillSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { nullLogger as logger } from '../../src/base/logger.ts';
import { clusterView } from '../../src/cluster/members/view/cluster-view.ts';
import { introductionIn } from '../../src/cluster/peers/introduction.ts';
import { peerLimits } from '../../src/cluster/peers/peer-limits.ts';
import { RaftThread } from '../../src/cluster/raft-thread/raft-thread.ts';
import { BusyPoll } from '../../src/frontends/dqlite/busy-poll.ts';
import { ClientConnections } from '../../src/frontends/dqlite/client-connections.ts';
import { Listener } from '../../src/frontends/dqlite/listener.ts';
import { RelayedSessions } from '../../src/frontends/relay/relayed-sessions.ts';
import { anybody } from '../../src/gateway/access/access.ts';
import { Gateway } from '../../src/gateway/gateway.ts';
import { defaultSessionLimits } from '../../src/gateway/ports/limits.ts';
import { raftOptions } from '../../src/raft/options.ts';
import { SqlStateMachine } from '../../src/replica/state-machine.ts';
import { connectTo } from '../../src/runtime/native/endpoints.ts';
import { DescriptorBudget } from '../../src/runtime/process/descriptor-budget.ts';
import { nodeClock as clock } from '../../src/runtime/process/node-clock.ts';
import { clientReading } from '../../src/runtime/sockets/client-reading.ts';
import { instantiateSqliteWasm } from '../../src/sql/engines/sqlite-wasm.ts';
import { WasmEngine } from '../../src/sql/engines/wasm-engine.ts';
import { ThreadPool } from '../../src/sql/thread/thread-pool.ts';
import { bootstrap, isFresh } from '../../src/storage/directory/bootstrap.ts';
import { NodeDisk } from '../../src/storage/disk/node-disk.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { inlineSqlThreads } from '../support/inline-sql-threads.ts';

const electionTimeoutMs = 1000;

const [directory, address, ...addresses] = process.argv.slice(2);
const servers = addresses.map((one, at) => ({ id: BigInt(at + 1), address: one, role: 'voter' }));
const { id } = servers[addresses.indexOf(address)];

function fatal(cause) {
  process.stderr.write(`${cause.stack ?? cause}\n`);
  process.exit(1);
}

async function startRaft(machine) {
  const disk = new NodeDisk();
  if (await isFresh(disk, directory)) await bootstrap(disk, directory, { servers });
  const options = {
    node: {
      self: { id, address },
      join: [],
      raft: raftOptions({ id, electionTimeoutMs }),
      peers: peerLimits(electionTimeoutMs),
      backlogBytes: 1 << 20,
    },
    storage: { directory, disk: 'node', trailingEntries: 8192, autoRecovery: true },
    logLevel: 'warn',
    trace: { parts: [], server: id, clockOffsetMs: 0 },
  };
  const raft = new RaftThread(options, { machine, logger, fatal });
  machine.proposeTo(raft.proposer);
  await raft.begin();
  return raft;
}

function createEngine() {
  const path = createRequire(import.meta.url).resolve('@sqlite.org/sqlite-wasm/sqlite3.wasm');
  const host = { wallClockMs: Date.now, randomBytes: randomFillSync };
  const build = instantiateSqliteWasm(new WebAssembly.Module(readFileSync(path)), host);
  return new WasmEngine(build, { host });
}

function createGateway(machine, store, raft) {
  const createThread = inlineSqlThreads(clock, createEngine);
  return new Gateway({
    machine,
    consensus: raft.consensus,
    clock,
    limits: defaultSessionLimits,
    sqlThreads: new ThreadPool({ createThread, clock, store, maxThreads: 1 }),
    engine: createEngine(),
    replaceEngine: fatal,
    server: { id, failureDomain: 0n },
    cluster: clusterView({
      self: id,
      address,
      raft,
      machine,
      dial: connectTo,
      memberDial: connectTo,
      signal: new AbortController().signal,
      report: async () => ({ version: '', id, address, state: 'member' }),
    }),
    onSlowStatement() {},
    onClientMemoryFull: fatal,
  });
}

function listen(gateway, raft) {
  const connections = new ClientConnections({
    gateway,
    identify: () => anybody,
    identifyRelayed: () => anybody,
    relayedSessions: new RelayedSessions(gateway.shared.cluster, electionTimeoutMs),
    dial: connectTo,
    adoptPeer: (socket, peer, rest) => raft.adoptPeer(socket, introductionIn(peer), rest),
    startReading: clientReading(undefined),
    busyPoll: new BusyPoll({ clock, limitMs: 0, hasBackgroundWork: () => false }),
    logger,
  });
  const listener = new Listener({
    flags: '--address',
    descriptors: new DescriptorBudget(),
    lockout: { isLocked: () => false },
    logger,
    maxConnections: 100,
  });
  return listener.serve(address, (socket, origin) => connections.accept(socket, origin));
}

async function main() {
  const limits = { maxDatabases: 10, maxSpeculativeTransactions: 100, maxSpeculativePages: 1000 };
  const store = new PageStore();
  const machine = new SqlStateMachine({ clock, store, limits, onStopped: fatal });
  const raft = await startRaft(machine);
  await listen(createGateway(machine, store, raft), raft);
  process.stdout.write('ready\n');
}

main().catch(fatal);
