import type { MessagePort } from 'node:worker_threads';
import type { Term } from '../base/ids.ts';
import { type TracePart, usualTraceParts } from '../base/trace.ts';
import { peerLimits } from '../cluster/peers/peer-limits.ts';
import type { PeerTlsOptions } from '../cluster/peers/peer-tls.ts';
import type { RaftThreadOptions } from '../cluster/raft-thread/raft-thread.ts';
import { defaultSessionLimits, type SessionLimits } from '../gateway/ports/limits.ts';
import { traceOptions } from '../observe/trace-writer.ts';
import { type QuickTiming, raftOptions } from '../raft/options.ts';
import { maxTermSkip } from '../raft/terms.ts';
import type { StateMachineLimits } from '../replica/state-machine-dependencies.ts';
import {
  baseLogBytes,
  basePoolBytes,
  maxLogBytes,
} from '../runtime/process/memory-policy/sizes.ts';
import type { ClientAccess } from '../security/access/client-access.ts';
import type { ServerTls } from '../security/tls/server-tls.ts';
import {
  type Config,
  clientPacingBytes,
  electionTimeoutMs,
  hasQuickFailover,
  memoryBudget,
} from '../settings/config.ts';
import type { EarlyCheckpoints } from '../storage/checkpoint/checkpoint-pace.ts';
import type { Identity } from '../storage/directory/app-files.ts';
import { memoryForData, snapshotThresholdBytes } from './create-page-store.ts';

/** How long a statement may occupy the main thread with `--sql-threads 0`. */
const threadlessBudgetMs = 3000;

/**
 * The maximum number of unacknowledged bytes per follower, which is also Raft's default. A memory
 * limit can lower it, but never raises it.
 */
const maxInflightBytes = 16 * 1024 ** 2;
/** The amount of log that a witness keeps in memory, instead of `maxLogBytes`. */
const witnessLogBytes = 4 * 1024 ** 2;
const witnessGarbageBytes = 12 * 1024 ** 2;
/**
 * The longest that a client waits for a leader to be elected. Some clients time out shortly after
 * this.
 */
const maxLeaderWaitMs = 5000;
/**
 * The default for --busy-poll. It is roughly what the event loop needs to go to sleep and wake up
 * again.
 */
const busyPollMs = 0.1;

/**
 * The minimum time after which a busy main thread counts as hung. Shorter stalls can be legitimate,
 * for example during a very large transaction.
 */
const minHangMs = 2000;

/** The inputs to the Raft thread that don't come from the configuration. */
interface RaftEnvironment {
  /** Whether the main thread belongs to an application, which may block it indefinitely. */
  readonly isEmbedded?: boolean | undefined;
  /** The port over which the archive thread reads the log. */
  readonly log?: MessagePort | undefined;
  readonly tls?: PeerTlsOptions | undefined;
  /**
   * Set if this server has discarded a log that conflicted with a leader's. It then votes only for
   * candidates whose last entry is from this term or later (see `RaftOptions.minLastTerm`).
   */
  readonly minLastTerm?: Term | undefined;
  readonly hasOtherVoters?: boolean;
}

/**
 * At startup, up to this much of the log stays in memory from the time it is loaded until it is
 * applied, memory permitting. All entries after the last checkpoint should fit, because reading
 * them from disk a second time would dominate the startup time.
 */
const startLogBytes = 256 * 1024 ** 2;

/**
 * Databases that total more than this size are saved as an incremental checkpoint rather than as a
 * full snapshot. Below this size, a full snapshot can be written and read in less than half a
 * second.
 */
const checkpointFromBytes = 64 * 1024 * 1024;

/**
 * Returns the thresholds for taking a checkpoint ahead of schedule, both derived from
 * --max-log-size. With its default of 128 MiB, databases that total 1 GiB or more are checkpointed
 * after 4 MiB of log.
 */
function earlyCheckpoints({ maxLogSize }: Config): EarlyCheckpoints {
  return { logBytes: maxLogSize / 32, dataBytes: 8 * maxLogSize };
}

/**
 * The Raft timing that is used unless --network-latency is set. `promiseMs` is how long a follower
 * promises not to vote for another candidate. Treat these values as part of the peer protocol: a
 * leader that runs 0.3.0 computes its lease on the assumption that its followers use them too.
 */
const quickTiming: QuickTiming = {
  electionTimeoutMs: 1000,
  promiseMs: 300,
  heartbeatMs: 100,
  idleHeartbeatMs: 200,
};

/** See `RaftOptions.maxPromiseMs`. Lowering it would break the promises made before an upgrade. */
const maxPromiseMs = 1000;

/** Derives the options of Raft and its thread from the configuration. */
export function raftThreadOptions(
  config: Config,
  identity: Identity,
  directory: string,
  { hasOtherVoters, isEmbedded = false, minLastTerm, log, tls }: RaftEnvironment = {},
): RaftThreadOptions {
  const timeoutMs = electionTimeoutMs(config);
  const memory = memoryForData(config);
  const budget = memoryBudget(config);
  const logBytes = config.witness ? witnessLogBytes : (budget?.logBytes ?? maxLogBytes);
  const raft = raftOptions({
    id: identity.id,
    isWitness: config.witness,
    minLastTerm,
    maxTermSkip,
    electionTimeoutMs: timeoutMs,
    promiseMs: timeoutMs / 3,
    maxPromiseMs,
    heartbeatMs: 1.5 * config.networkLatency,
    quick: hasQuickFailover(config) ? quickTiming : undefined,
    batchIntervalMs: config.followerBatchInterval,
    snapshotThreshold: config.snapshotThreshold,
    snapshotThresholdBytes: snapshotThresholdBytes(config),
    snapshotTrailing: config.snapshotTrailing,
    snapshotTrailingBytes: config.maxLogSize,
    catchUpBytes: config.maxCatchUpLog,
    logMemoryBytes: logBytes,
    baseLogMemoryBytes: baseLogBytes,
    ...(budget && { maxInflightBytes: Math.min(logBytes, maxInflightBytes) }),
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
      maxUnreadBytes: config.backupTo === undefined ? 0 : config.backupMaxLog,
      checkpointFromBytes: Math.min(checkpointFromBytes, memory / 4),
      earlyCheckpoints: earlyCheckpoints(config),
      nonResidentFromBytes: memory / 2,
      autoRecovery: config.autoRecovery,
      hasOtherVoters,
      expectsEntries: true,
      logMemoryBytes: Math.max(raft.logMemoryBytes, Math.min(startLogBytes, memory / 4)),
      pagesStay: true,
    },
    logLevel: config.logLevel,
    garbageBytes: isEmbedded ? undefined : garbageBytes(config),
    tls,
    trace: traceOptions(tracedParts(config), identity.id),
    log,
    // Disable the detection of a hung main thread where blocking is legitimate: in an embedded
    // server, and with `--sql-threads 0`, where statements run on the main thread for seconds.
    mainThreadLimitMs:
      isEmbedded || config.sqlThreads === 0 ? undefined : Math.max(1.5 * timeoutMs, minHangMs),
  };
}

/**
 * Returns how many bytes of unreachable buffers a thread may accumulate before a forced GC, or
 * undefined to leave it to V8.
 */
export function garbageBytes(config: Config): number | undefined {
  if (config.witness) return witnessGarbageBytes;
  const budget = memoryBudget(config);
  return budget?.hasSmallHeaps ? budget.garbageBytes : undefined;
}

/** Derives the limits of the replicated state machine from the configuration. */
export function machineLimits(config: Config): StateMachineLimits {
  return {
    maxSpeculativeTransactions: config.maxUncommittedTransactions,
    maxSpeculativePages: config.maxUncommittedPages,
    maxDatabases: config.maxDatabases,
    // Apply --commit-delay, which lets several transactions be committed together, only if at least
    // four writers are queued. With fewer, the delay would be a large part of each transaction's
    // latency.
    commitDelay: { ms: config.commitDelay, writers: 4 },
  };
}

/**
 * The logger has no `trace` level, so `--log-level trace` is treated as `--trace 1` unless --trace
 * is set.
 */
function tracedParts({ trace, logLevel, origins }: Config): readonly TracePart[] {
  return logLevel === 'trace' && origins.trace === 'default' ? usualTraceParts : trace;
}

/** Returns the TLS options for peer connections, or undefined if this server has no certificate. */
export function peerTlsOptions(
  tls: Pick<ServerTls, 'credentials' | 'required'> | undefined,
  { serverNames: names }: Pick<ClientAccess, 'serverNames'>,
): PeerTlsOptions | undefined {
  return tls && { credentials: tls.credentials, required: tls.required, names };
}

/** Derives the limits of client sessions from the configuration. */
export function sessionLimits(config: Config): SessionLimits {
  return {
    ...defaultSessionLimits,
    budgetMs: config.sqlThreads === 0 ? threadlessBudgetMs : defaultSessionLimits.budgetMs,
    maxMessageBytes: config.maxMessageSize,
    maxClientMemoryBytes: config.maxClientMemory,
    statementCacheBytes: Math.min(
      defaultSessionLimits.statementCacheBytes,
      (clientPacingBytes(config) ?? Number.POSITIVE_INFINITY) / 4,
    ),
    connectionCacheBytes: config.connectionCache,
    baseConnectionCacheBytes: basePoolBytes,
    maxReplayBytes: Math.min(
      defaultSessionLimits.maxReplayBytes,
      memoryBudget(config)?.replayBytes ?? Number.POSITIVE_INFINITY,
    ),
    maxSessions: config.maxConnections,
    busyTimeoutMs: config.busyTimeout,
    idleTransactionTimeoutMs: config.idleTransactionTimeout,
    isIdleTimeoutExplicit: config.origins.idleTransactionTimeout !== 'default',
    leaderWaitMs: Math.min(2 * electionTimeoutMs(config), maxLeaderWaitMs),
    statementTimeoutMs: config.statementTimeout,
    slowStatementMs: config.slowStatement,
    maxStalledQueryMs: config.queryStallTimeout,
    maxStatementsPerSession: config.maxStatements,
    maxReturningBytes: config.maxReturningSize,
  };
}

/**
 * Returns how long the event loop busy-polls after a response. By default it polls only on machines
 * with several CPUs, because on a single CPU polling would slow down a local client.
 */
export function busyPollLimitMs(
  { busyPoll }: Pick<Config, 'busyPoll'>,
  processors: number,
): number {
  if (busyPoll !== undefined) return busyPoll / 1000;
  return processors > 1 ? busyPollMs : 0;
}
