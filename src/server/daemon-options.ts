import type { MessagePort } from 'node:worker_threads';
import type { Term } from '../base/ids.ts';
import { type TracePart, usualTraceParts } from '../base/trace.ts';
import { peerLimits } from '../cluster/peers/peer-limits.ts';
import type { PeerTlsOptions } from '../cluster/peers/peer-tls.ts';
import type { RaftThreadOptions } from '../cluster/raft-thread/raft-thread.ts';
import { defaultSessionLimits, type SessionLimits } from '../gateway/ports/limits.ts';
import { traceOptions } from '../operations/observe/trace-writer.ts';
import {
  type Config,
  electionTimeoutMs,
  hasQuickFailover,
  memoryBudget,
} from '../operations/settings/config.ts';
import { type QuickTiming, raftOptions } from '../raft/options.ts';
import type { StateMachineLimits } from '../replica/state-machine-dependencies.ts';
import type { ClientAccess } from '../security/access/client-access.ts';
import type { ServerTls } from '../security/tls/server-tls.ts';
import type { EarlyCheckpoints } from '../storage/checkpoint/checkpoint-pace.ts';
import type { Identity } from '../storage/directory/app-files.ts';
import { memoryForData, snapshotThresholdBytes } from './create-page-store.ts';

/** How much of the log stays in memory, and how much from other servers may wait for the disk and the databases. */
const LOG_BYTES = 64 * 1024 ** 2;
/** Raft's default, which a memory limit only lowers. */
const MOST_INFLIGHT_BYTES = 16 * 1024 ** 2;
/** A witness has so much of the log in memory, and as much may wait. */
const witnessLogBytes = 4 * 1024 ** 2;
const witnessGarbageBytes = 12 * 1024 ** 2;
/** How long a client waits for the election of a leader. Some clients give up soon after this time. */
const LONGEST_LEADER_WAIT_MS = 5000;
/** The default of --busy-poll. The event loop takes about this time to fall asleep and wake up. */
const BUSY_POLL_MS = 0.1;

/** The main thread may be busy for a shorter time, for example with a very large transaction. */
const SHORTEST_HANG_MS = 2000;

/** The inputs of the Raft thread besides the settings. */
interface RaftSurroundings {
  /** The main thread belongs to an application, and may be busy for as long as it likes. */
  readonly isEmbedded?: boolean | undefined;
  /** Where the archive thread reads the log. */
  readonly log?: MessagePort | undefined;
  readonly tls?: PeerTlsOptions | undefined;
  /** See `RaftOptions`. */
  readonly leastLastTerm?: Term | undefined;
}

/**
 * So much of the log a start keeps in memory until it is applied, if the memory allows it. What is behind the last checkpoint should fit: to read it twice
 * takes longer than everything else.
 */
const startLogBytes = 256 * 1024 ** 2;

/** Larger databases have a checkpoint: 64 MiB. A smaller snapshot is written and read in less than half a second. */
const checkpointFromBytes = 64 * 1024 * 1024;

/** By default after 4 MiB of the log, for databases of 1 GiB and more. */
function earlyCheckpoints({ maxLogSize }: Config): EarlyCheckpoints {
  return { logBytes: maxLogSize / 32, dataBytes: 8 * maxLogSize };
}

/**
 * The timing without --network-latency. It is part of the protocol between servers: a follower
 * keeps this promise to every leader that announces the quick lease, whatever its release.
 */
const QUICK_TIMING: QuickTiming = { electionTimeoutMs: 1000, promiseMs: 300, heartbeatMs: 100 };

/** The settings of Raft and its thread. */
export function raftThreadOptions(
  config: Config,
  identity: Identity,
  directory: string,
  { isEmbedded = false, leastLastTerm, log, tls }: RaftSurroundings = {},
): RaftThreadOptions {
  const timeoutMs = electionTimeoutMs(config);
  const memory = memoryForData(config);
  const budget = memoryBudget(config);
  const logBytes = config.witness ? witnessLogBytes : (budget?.logBytes ?? LOG_BYTES);
  const raft = raftOptions({
    id: identity.id,
    isWitness: config.witness,
    leastLastTerm,
    electionTimeoutMs: timeoutMs,
    promiseMs: timeoutMs / 3,
    heartbeatMs: 1.5 * config.networkLatency,
    quick: hasQuickFailover(config) ? QUICK_TIMING : undefined,
    batchIntervalMs: config.followerBatchInterval,
    snapshotThreshold: config.snapshotThreshold,
    snapshotThresholdBytes: snapshotThresholdBytes(config),
    snapshotTrailing: config.snapshotTrailing,
    snapshotTrailingBytes: config.maxLogSize,
    catchUpBytes: config.maxCatchUpLog,
    logMemoryBytes: logBytes,
    ...(budget && { maxInflightBytes: Math.min(logBytes, MOST_INFLIGHT_BYTES) }),
  });
  return {
    node: {
      self: identity,
      join: config.join ?? config.cluster?.filter((one) => one !== identity.address) ?? [],
      raft,
      peers: peerLimits(timeoutMs),
      backlogBytes: logBytes,
    },
    storage: {
      directory,
      disk: config.diskBackend,
      trailingEntries: config.snapshotTrailing,
      trailingBytes: config.maxLogSize,
      checkpointFromBytes: Math.min(checkpointFromBytes, memory / 4),
      earlyCheckpoints: earlyCheckpoints(config),
      nonResidentFromBytes: memory / 2,
      autoRecovery: config.autoRecovery,
      expectsEntries: true,
      logMemoryBytes: Math.max(raft.logMemoryBytes, Math.min(startLogBytes, memory / 4)),
      pagesStay: true,
    },
    logLevel: config.logLevel,
    garbageBytes: isEmbedded ? undefined : garbageBytes(config),
    tls,
    trace: traceOptions(tracedParts(config), identity.id),
    log,
    // Without SQL threads, a long statement keeps the main thread busy.
    mainThreadLimitMs:
      isEmbedded || config.sqlThreads === 0
        ? undefined
        : Math.max(1.5 * timeoutMs, SHORTEST_HANG_MS),
  };
}

/** How many dead buffers a thread may pile up. If undefined, V8 decides. */
export function garbageBytes(config: Config): number | undefined {
  if (config.witness) return witnessGarbageBytes;
  const budget = memoryBudget(config);
  return budget?.hasSmallHeaps ? budget.garbageBytes : undefined;
}

/** The limits of the replicated databases. */
export function machineLimits(config: Config): StateMachineLimits {
  return {
    maxSpeculativeTransactions: config.maxUncommittedTransactions,
    maxSpeculativePages: config.maxUncommittedPages,
    maxDatabases: config.maxDatabases,
    // With fewer writers in the queue the delay would be a large share of the time that a transaction takes.
    commitDelay: { ms: config.commitDelay, writers: 4 },
  };
}

/** The log has no lines of level `trace`. `--log-level trace` therefore means `--trace 1`, unless --trace is set. */
function tracedParts({ trace, logLevel, origins }: Config): readonly TracePart[] {
  return logLevel === 'trace' && origins.trace === 'default' ? usualTraceParts : trace;
}

/** How the servers of the cluster speak TLS with each other. Undefined: this server has no certificate. */
export function peerTlsOptions(
  tls: Pick<ServerTls, 'credentials' | 'required'> | undefined,
  { serverNames: names }: Pick<ClientAccess, 'serverNames'>,
): PeerTlsOptions | undefined {
  return tls && { credentials: tls.credentials, required: tls.required, names };
}

/** The limits of client sessions. */
export function sessionLimits(config: Config): SessionLimits {
  return {
    ...defaultSessionLimits,
    maxMessageBytes: config.maxMessageSize,
    maxClientMemoryBytes: config.maxClientMemory,
    maxSessions: config.maxConnections,
    busyTimeoutMs: config.busyTimeout,
    idleTransactionTimeoutMs: config.idleTransactionTimeout,
    leaderWaitMs: Math.min(2 * electionTimeoutMs(config), LONGEST_LEADER_WAIT_MS),
    statementTimeoutMs: config.statementTimeout,
    slowStatementMs: config.slowStatement,
    maxStalledQueryMs: config.queryStallTimeout,
    maxStatementsPerSession: config.maxStatements,
    maxReturningBytes: config.maxReturningSize,
  };
}

/**
 * How long the event loop stays awake after an answer. By default it does so only with several processors: on a single
 * processor it would slow down a client on the same machine.
 */
export function busyPollLimitMs(
  { busyPoll }: Pick<Config, 'busyPoll'>,
  processors: number,
): number {
  if (busyPoll !== undefined) return busyPoll / 1000;
  return processors > 1 ? BUSY_POLL_MS : 0;
}
