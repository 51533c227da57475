import type { Random } from '../../src/base/random.ts';
import { type QuickTiming, type RaftOptions, raftOptions } from '../../src/raft/options.ts';
import type { Configuration, Role, ServerId } from '../../src/raft/types.ts';
import type { NetworkOptions } from './network.ts';
import type { ClientOptions } from './register-clients.ts';
import type { PortOptions } from './simulated-port.ts';

/** The election timeout. All other times of the simulation follow from it. */
export const electionTimeoutMs = 100;

/** The settings of one simulated host, which runs one server. */
export interface HostSettings {
  readonly id: ServerId;
  readonly address: string;
  /** The members that the server bootstraps its cluster with; undefined: an operator adds the server later. */
  readonly members: Configuration | undefined;
  /** The speed of the host's clock; 1 is exact. */
  readonly rate: number;
  /** What the host's clock shows when the run begins. */
  readonly zeroMs: number;
  readonly maxDiskLatencyMs: number;
  readonly maxRestoreMs: number;
  readonly raft: RaftOptions;
  /** How messages travel between the main thread and the Raft thread; undefined: both run on one thread. */
  readonly port: PortOptions | undefined;
}

/** Draws only a few different numbers. Servers then often draw the same election timeout, and their votes split. */
export function coarse(random: Random): Random {
  const steps = 3;
  return { int: (min, max) => min + Math.round(((max - min) * random.int(0, steps)) / steps) };
}

/** The settings of a simulated cluster, which its seed decides before the run begins. */
export interface WorldSettings {
  /** `registers`: a small and fast state machine. `sql`: the real gateway and databases. `once`: the same with the client library. `concurrent`: with concurrent transactions. */
  readonly kind: 'registers' | 'sql' | 'once' | 'concurrent';
  /** How long the run has faults. */
  readonly faultyMs: number;
  readonly hosts: readonly HostSettings[];
  readonly segmentBytes: number;
  /** Servers often draw the same election timeout. */
  readonly ties: boolean;
  readonly network: NetworkOptions;
  readonly clients: ClientOptions;
}

/** The largest error of a clock. Two clocks then differ by at most as much as the margin of the lease allows. */
const maxDriftThousandths = 50;

/** The choices for the longest command. A few commands of the larger sizes fill a segment of the log. */
const commandWords = [3, 3, 120, 500];

/** The choices for `faultyMs`. */
const faultyTimesMs = [1000, 2000, 2000, 4000];

/** The choices for the number of servers. */
const clusterSizes = [1, 2, 3, 3, 3, 4, 5, 5, 5];

/** In so many seeds one has a witness, if it has three founders or more. */
const witnessEvery = 3;

/** Makes one of the first three founders a witness in some seeds. That draws no number, so the other seeds do not depend on it. */
export function withWitness(settings: WorldSettings, seed: number): WorldSettings {
  const founders = settings.hosts.filter(({ members }) => members !== undefined);
  if (seed % witnessEvery !== 0 || founders.length < 3) return settings;
  const witness = founders[(seed / witnessEvery) % 3];
  const hosts = settings.hosts.map((host) =>
    host === witness ? { ...host, raft: { ...host.raft, isWitness: true } } : host,
  );
  return { ...settings, hosts };
}

/** The quick timing of the simulation. */
const quickTiming: QuickTiming = { electionTimeoutMs: 40, promiseMs: 25, heartbeatMs: 10 };

/**
 * Gives the servers quick timing in two of five seeds. In one of the two, the first server keeps the
 * usual timing, like one that is not upgraded yet. This draws no number, so the other seeds do not depend on it.
 */
export function withQuickTiming(settings: WorldSettings, seed: number): WorldSettings {
  if (seed % 5 < 3) return settings;
  const usualHosts = seed % 5 === 4 ? 1 : 0;
  const hosts = settings.hosts.map((host, at) =>
    at < usualHosts
      ? host
      : { ...host, raft: { ...host.raft, quick: quickTiming, leaseMarginMs: 2.5 } },
  );
  return { ...settings, hosts };
}

/** Draws the settings of a cluster. */
export function drawSettings(random: Random, kind: WorldSettings['kind']): WorldSettings {
  const sql = kind !== 'registers';
  return {
    kind,
    faultyMs: sql ? 1600 : (faultyTimesMs[random.int(0, faultyTimesMs.length - 1)] ?? 2000),
    hosts: drawHosts(
      random,
      sql ? 3 : (clusterSizes[random.int(0, clusterSizes.length - 1)] ?? 3),
      sql,
    ),
    segmentBytes: 4096 * (sql ? random.int(4, 16) : random.int(1, 4)),
    ties: happens(random, 30),
    network: drawNetwork(random),
    clients: {
      clients: random.int(sql ? 3 : 1, 6),
      loyalPercent: random.int(20, 100),
      registers: random.int(1, 4),
      maxThinkMs: random.int(5, sql ? 20 : 40),
      timeoutMs: 3 * electionTimeoutMs,
      readPercent: random.int(20, 70),
      maxWords: commandWords[random.int(0, commandWords.length - 1)] ?? 3,
      lossPercent: random.int(0, 4),
    },
  };
}

function drawHosts(random: Random, count: number, sql: boolean): HostSettings[] {
  const founders = happens(random, 10) ? 1 : count;
  const members: Configuration = {
    servers: Array.from({ length: founders }, (_, at) => ({
      id: idOf(at + 1),
      address: addressOf(at + 1),
      role: at < 3 || happens(random, 60) ? ('voter' as Role) : ('standby' as Role),
    })),
  };
  const spares = happens(random, 50) ? 1 : 0;
  const promiseMs = happens(random, 50) ? electionTimeoutMs : random.int(50, electionTimeoutMs);
  const port = happens(random, 50) ? drawPort(random) : undefined;
  return Array.from({ length: count + spares }, (_, at) => ({
    id: idOf(at + 1),
    address: addressOf(at + 1),
    members: at < founders ? members : undefined,
    rate: 1 + random.int(-maxDriftThousandths, maxDriftThousandths) / 1000,
    zeroMs: random.int(0, 1000),
    maxDiskLatencyMs: happens(random, 15) ? 10 : 2,
    maxRestoreMs: happens(random, sql ? 60 : 30) ? random.int(1, 8 * electionTimeoutMs) : 0,
    raft: {
      ...drawRaftOptions(random, idOf(at + 1), sql ? 6 : happens(random, 50) ? 12 : 60),
      promiseMs,
    },
    port,
  }));
}

/** @param maxEntries the largest number of entries between two snapshots */
function drawRaftOptions(random: Random, id: ServerId, maxEntries: number): RaftOptions {
  return raftOptions({
    id,
    electionTimeoutMs,
    heartbeatMs: random.int(10, 45),
    // Each world has leaders with and without batches.
    batchIntervalMs: Number(id % 3n) * 5,
    leaseMarginMs: 10,
    snapshotThreshold: random.int(3, maxEntries),
    snapshotTrailing: happens(random, 20) ? 0 : random.int(0, maxEntries / 3),
    // Every entry leaves the memory as soon as it may.
    logMemoryBytes: 0,
    snapshotTimeoutMs: 200,
    maxMessageBytes: random.int(8, 200),
    maxMessageEntries: random.int(1, 10),
    maxInflightMessages: random.int(1, 8),
    maxCatchUpRoundMs: 500,
  });
}

function drawPort(random: Random): PortOptions {
  return {
    maxDelayMs: random.int(1, 20) / 10,
    busyPercent: happens(random, 60) ? 0 : random.int(1, 3),
    maxBusyMs: random.int(1, 4 * electionTimeoutMs),
  };
}

const kinds = ['sockets', 'links', 'datagrams'] as const;

function drawNetwork(random: Random): NetworkOptions {
  return {
    kind: kinds[random.int(0, kinds.length - 1)] ?? 'links',
    lossPercent: random.int(0, 2) === 0 ? 0 : random.int(1, 10),
    duplicatePercent: random.int(0, 5),
    slowPercent: random.int(0, 5),
    slowMs: 3 * electionTimeoutMs,
    maxDelayMs: happens(random, 15) ? 30 : random.int(1, 8),
  };
}

function happens(random: Random, percent: number): boolean {
  return random.int(0, 99) < percent;
}

function idOf(number: number): ServerId {
  return BigInt(number) as ServerId;
}

function addressOf(number: number): string {
  return `host${number}:9001`;
}
