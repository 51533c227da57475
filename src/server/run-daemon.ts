import type { Logger } from '../base/logger.ts';
import { createLogger } from '../observe/logging.ts';
import { cgroupMemoryLimit } from '../runtime/process/cgroup-memory.ts';
import { holdCode } from '../runtime/process/compiled-code.ts';
import { tuneMalloc } from '../runtime/process/memory-policy/allocator.ts';
import { governMemory } from '../runtime/process/memory-policy/collector.ts';
import { keepYoungHeapSmall } from '../runtime/process/memory-policy/heap-options.ts';
import { discountInterruptedWait } from '../runtime/process/node-clock.ts';
import { logNodeWarnings } from '../runtime/process/node-warnings.ts';
import { type ServiceManager, serviceManager } from '../runtime/process/service-manager.ts';
import { ShutdownWatchdog } from '../runtime/process/shutdown-watchdog.ts';
import { killProcess } from '../runtime/process/standard-streams.ts';
import { StartFailure } from '../runtime/process/start-failure.ts';
import { lowerThreadsOfV8 } from '../runtime/process/v8-priority.ts';
import type { Config } from '../settings/config.ts';
import { minMemoryLimitFor } from '../settings/memory-budget.ts';
import { stalledDisk } from '../storage/errors.ts';
import { garbageBytes } from './daemon-options.ts';
import { RestartingDaemon } from './restarting-daemon.ts';

/** The server's interface to the process that runs it. */
export interface RunOptions {
  readonly environment: { readonly [variable: string]: string | undefined };
  readonly version: string;
  /** Called once, when the server starts serving clients on `address`. */
  readonly onReady: (address: string) => void;
}

/** The exit code after an error or a second signal. */
const failureExitCode = 1;
/** The server is considered alive if Raft has responded within this many watchdog periods. */
const watchdogPeriods = 2;
/**
 * How far a shutdown may overrun --stop-timeout before the process is killed. With the default
 * --stop-timeout, the total stays below the 60 s after which systemd would kill the server.
 */
const closingMs = 40_000;

/**
 * Runs a server until SIGTERM or SIGINT. An unexpected error is logged and exits the process with
 * code 1. The service manager should then restart the server, which recovers the surviving writes
 * from disk.
 *
 * @throws the same errors as `Daemon.start`
 */
export async function runDaemon(given: Config, options: RunOptions): Promise<void> {
  holdCode();
  const cgroupMemory = cgroupMemoryLimit();
  const config = { ...given, cgroupMemory };
  let running: RestartingDaemon | undefined;
  const maxGarbageBytes = garbageBytes(config);
  // Keeping the young generation small for good costs throughput, so that takes an explicit limit.
  if (maxGarbageBytes !== undefined) keepYoungHeapSmall(config.memoryLimit !== undefined);
  tuneMalloc();
  governMemory({
    garbageBytes: maxGarbageBytes,
    isMain: true,
    version: () => running?.appliedIndex,
  });
  lowerThreadsOfV8();
  const logger = await createLogger(config.logLevel, options.environment);
  logNodeWarnings(logger);
  const ending = new ShutdownWatchdog(logger);
  const fatal = (error: unknown): void => {
    logger.error({ err: error }, 'the server is exiting because of an error');
    // Use SIGKILL if the disk has stalled, because `process.exit` waits for threads that are
    // blocked on I/O and would hang forever.
    if (error instanceof Error && 'code' in error && error.code === stalledDisk) {
      killProcess();
    }
    process.exit(failureExitCode);
  };
  // Run before any other handler, so that the fatal error always reaches the log.
  process.prependListener('uncaughtException', fatal);
  process.prependListener('unhandledRejection', fatal);
  const stopped = stopSignal();
  for (const signal of ['SIGCHLD', 'SIGHUP', 'SIGUSR1', 'SIGWINCH'])
    process.on(signal, discountInterruptedWait);
  // Install the handler early, because SIGHUP would otherwise kill a server that is still starting.
  process.on('SIGHUP', () => {
    logger.info(
      {},
      'SIGHUP: reloading the certificates and the access file; other settings need a restart',
    );
    void running?.reload();
  });
  const { version } = options;
  logger.info({ version, processId: process.pid, dataDir: config.dataDir }, 'starting');
  for (const warning of config.warnings) logger.warn({}, warning);
  const neededBytes = config.memoryLimit ?? (config.witness ? 0 : minMemoryLimitFor(config.memory));
  if (cgroupMemory !== undefined && cgroupMemory < neededBytes) {
    logger.warn(
      { cgroupBytes: cgroupMemory, neededBytes },
      'the cgroup allows less memory than this server may need, so the kernel may kill it: see --memory-limit',
    );
  }
  let isAlive = (): boolean => true;
  const manager = serviceManager(options.environment, () => isAlive(), logger);
  // Report readiness while waiting. The other servers of a new cluster may start much later, and
  // the service manager must not block on them.
  const onWaiting = (because: string): void => manager.ready(`waiting for its cluster: ${because}`);
  const starting = RestartingDaemon.start({ config, logger, version, fatal, onWaiting }).catch(
    (error) => explainDenial(error, config.dataDir),
  );
  // Startup can take a long time, for example while waiting to join a cluster, so a signal must be
  // able to interrupt it.
  const daemon = await Promise.race([starting, stopped]);
  if (daemon === undefined) {
    logger.info({}, 'stopped while starting');
    process.exit(0);
  }
  running = daemon;
  isAlive = raftIsAlive(daemon, options);
  const { consoleUrl } = daemon;
  logger.info({ address: daemon.address, ...(consoleUrl && { console: consoleUrl }) }, 'ready');
  options.onReady(daemon.address);
  manager.ready(`serving on ${daemon.address}`);
  await stopped;
  ending.killAfter(config.stopTimeout + closingMs, 'the server does not close its files');
  await stop(daemon, manager, logger);
  await ending.finish();
}

async function stop(
  daemon: RestartingDaemon,
  manager: ServiceManager,
  logger: Logger,
): Promise<void> {
  manager.stopping();
  logger.info({}, 'stopping');
  await daemon.stop();
  manager.close();
  logger.info({}, 'stopped');
}

/** Resolves on the first SIGTERM or SIGINT. A second one exits the process. */
function stopSignal(): Promise<undefined> {
  return new Promise((resolve) => {
    let count = 0;
    for (const signal of ['SIGTERM', 'SIGINT'] as const) {
      process.on(signal, () => {
        count += 1;
        if (count > 1) process.exit(failureExitCode);
        resolve(undefined);
      });
    }
  });
}

/**
 * Returns a liveness check for the systemd watchdog. It only needs to test whether Raft has
 * responded recently, since the check could not run at all if the main event loop were hung.
 */
function raftIsAlive(daemon: RestartingDaemon, { environment }: RunOptions): () => boolean {
  const periodMs = Number(environment.WATCHDOG_USEC ?? 0) / 1000;
  let respondedAt = performance.now();
  return () => {
    void daemon.status().then(
      () => {
        respondedAt = performance.now();
      },
      () => {},
    );
    return performance.now() - respondedAt < watchdogPeriods * periodMs;
  };
}

/**
 * Adds advice to a "permission denied" error. The usual cause is a file left by a command that was
 * run as root.
 */
function explainDenial(error: NodeJS.ErrnoException, directory: string): never {
  if (error.code !== 'EACCES') throw error;
  throw new StartFailure(
    `${error.message}: all files must belong to the user of the server; run: sudo chown -R --reference=${directory} ${directory}`,
    { cause: error },
  );
}
