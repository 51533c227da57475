import type { Random } from '../../../src/base/random.ts';
import { type QuickTiming, type RaftOptions, raftOptions } from '../../../src/raft/options.ts';
import type { Configuration, Role, ServerId } from '../../../src/raft/types.ts';
import type { NetworkOptions } from './network.ts';
import type { ClientOptions } from './register-clients.ts';
import type { PortOptions } from './simulated-port.ts';

/** The election timeout, from which all other durations in the simulation are derived. */
export const electionTimeoutMs = 100;

/** The settings of one simulated host, which runs one server. */
export interface HostSettings {
  readonly id: ServerId;
  readonly address: string;
  /**
   * The configuration with which the server bootstraps its cluster, or undefined if an operator
   * adds the server later.
   */
  readonly members: Configuration | undefined;
  /** The speed of the host's clock, where 1 means no drift. */
  readonly rate: number;
  /** The reading of the host's clock when the run begins. */
  readonly zeroMs: number;
  readonly maxDiskLatencyMs: number;
  readonly maxRestoreMs: number;
  readonly raft: RaftOptions;
  /**
   * How messages travel between the main thread and the Raft thread, or undefined if there is only
   * one thread.
   */
  readonly port: PortOptions | undefined;
}

/**
 * Returns a random source with only a few distinct values, so that servers often pick the same
 * election timeout and split the vote.
 */
export function coarse(random: Random): Random {
  const steps = 3;
  return { int: (min, max) => min + Math.round(((max - min) * random.int(0, steps)) / steps) };
}

/** The settings of a simulated cluster, derived from the seed before the run begins. */
export interface WorldSettings {
  /**
   * The workload:
   * - `registers` runs a small, fast state machine.
   * - `sql` runs the real gateway and databases.
   * - `once` is `sql` with the client library.
   * - `concurrent` is `sql` with concurrent transactions.
   * - `leases` is `sql` with the clients of `dqlited run --exclusive`.
   */
  readonly kind: 'registers' | 'sql' | 'once' | 'concurrent' | 'leases';
  /** How long faults are injected. */
  readonly faultyMs: number;
  readonly hosts: readonly HostSettings[];
  readonly segmentBytes: number;
  /** Whether servers often pick the same election timeout. */
  readonly ties: boolean;
  readonly network: NetworkOptions;
  readonly clients: ClientOptions;
}

/**
 * The maximum drift of a host's clock, in thousandths (5%). Two clocks then differ by at most 10%
 * of the 100 ms election timeout, which is within the 10 ms lease margin.
 */
const maxDriftThousandths = 50;

/**
 * The values from which a seed picks the maximum padding of a command, in 8-byte words. With the
 * larger values, a few commands fill a log segment.
 */
const commandWords = [3, 3, 120, 500];

/** The values from which a seed picks `faultyMs`, the duration of fault injection. */
const faultyTimesMs = [1000, 2000, 2000, 4000];

/** The choices for the number of servers. */
const clusterSizes = [1, 2, 3, 3, 3, 4, 5, 5, 5];

/**
 * One out of every this many seeds has a witness, provided that the cluster starts with at least
 * three servers.
 */
const witnessEvery = 3;

/**
 * In some seeds, makes one of the first three servers a witness. The choice is derived from the
 * seed number instead of the random source, so that it does not shift the simulation's other random
 * choices.
 */
export function withWitness(settings: WorldSettings, seed: number): WorldSettings {
  const founders = settings.hosts.filter(({ members }) => members !== undefined);
  if (seed % witnessEvery !== 0 || founders.length < 3) return settings;
  const witness = founders[(seed / witnessEvery) % 3];
  const hosts = settings.hosts.map((host) =>
    host === witness ? { ...host, raft: { ...host.raft, isWitness: true } } : host,
  );
  return { ...settings, hosts };
}

/** The simulation's values for Raft's fast election timing. */
const quickTiming: QuickTiming = { electionTimeoutMs: 40, promiseMs: 25, heartbeatMs: 10 };

/**
 * Enables fast election timing in two out of five seeds. In one of the two, the first server keeps
 * the normal timing, as if it had not been upgraded yet. The choice is derived from the seed number
 * instead of the random source, so that it does not shift the simulation's other random choices.
 */
export function withQuickTiming(settings: WorldSettings, seed: number): WorldSettings {
  if (seed % 5 < 3) return settings;
  const usualHosts = seed % 5 === 4 ? 1 : 0;
  const hosts = settings.hosts.map((host, at) =>
    at < usualHosts
      ? host
      : { ...host, raft: { ...host.raft, quick: quickTiming, leaderLeaseMarginMs: 2.5 } },
  );
  return { ...settings, hosts };
}

/** Returns timing like that of a server with its own --network-latency. */
export function fixedTiming(timeoutMs: number, promiseMs = timeoutMs): Partial<RaftOptions> {
  return { electionTimeoutMs: timeoutMs, promiseMs, leaderLeaseMarginMs: promiseMs / 10 };
}

/** Draws one server's timing. Some promises exceed `maxPromiseMs`, and some timeouts are shorter. */
export function drawTiming(random: Random): Partial<RaftOptions> {
  const timeoutMs = random.int(0.7 * electionTimeoutMs, 1.4 * electionTimeoutMs);
  return fixedTiming(timeoutMs, random.int(quickTiming.promiseMs, timeoutMs));
}

/** Generates random settings for a cluster. */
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

/** @param maxEntries the maximum number of entries between two snapshots */
function drawRaftOptions(random: Random, id: ServerId, maxEntries: number): RaftOptions {
  return raftOptions({
    id,
    electionTimeoutMs,
    heartbeatMs: random.int(10, 45),
    // Vary this by server, so that each simulation has leaders with and without batching.
    batchIntervalMs: Number(id % 3n) * 5,
    leaderLeaseMarginMs: 10,
    snapshotThreshold: random.int(3, maxEntries),
    snapshotTrailing: happens(random, 20) ? 0 : random.int(0, maxEntries / 3),
    // Evict every entry from memory as early as possible.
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
