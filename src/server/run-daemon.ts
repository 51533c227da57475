import type { Logger } from '../base/logger.ts';
import { loadNativeAddon } from '../native/addon.ts';
import { createLogger } from '../operations/observe/logging.ts';
import type { Config } from '../operations/settings/config.ts';
import { smallestMemoryLimit } from '../operations/settings/memory-budget.ts';
import { cgroupMemoryLimit } from '../runtime/process/cgroup-memory.ts';
import { Ending } from '../runtime/process/ending.ts';
import { collectWhenIdle } from '../runtime/process/idle-garbage.ts';
import { logNodeWarnings } from '../runtime/process/node-warnings.ts';
import { type ServiceManager, serviceManager } from '../runtime/process/service-manager.ts';
import { collectEarly, keepYoungHeapSmall } from '../runtime/process/small-heap.ts';
import { StartFailure } from '../runtime/process/start-failure.ts';
import { lowerThreadsOfV8 } from '../runtime/process/v8-priority.ts';
import { stalledDisk } from '../storage/errors.ts';
import { garbageBytes } from './daemon-options.ts';
import { RenewingDaemon } from './renewing-daemon.ts';

/** The process around the server. */
export interface RunOptions {
  readonly environment: { readonly [variable: string]: string | undefined };
  readonly version: string;
  /** Called once, when the server serves clients on `address`. */
  readonly onReady: (address: string) => void;
}

/** The exit code after an error, and after a second signal. */
const FAILED = 1;
/** The server counts as alive if Raft has answered within this many periods of the watchdog. */
const WATCHDOG_PERIODS = 2;
/** How long a stop may take beyond --stop-timeout. With the default, it ends before systemd's 60 s. */
const CLOSING_MS = 40_000;

/**
 * Runs a server until SIGTERM or SIGINT. An unexpected error ends the process with one line in the log and exit code 1. The
 * service manager should start it again: the server then reads from the disk which writes have survived.
 *
 * @throws the errors of `Daemon.start`
 */
export async function runDaemon(given: Config, options: RunOptions): Promise<void> {
  const cgroupMemory = cgroupMemoryLimit();
  const config = { ...given, cgroupMemory };
  // The C library keeps memory that was freed.
  const releaseFreeMemory = (): void => void loadNativeAddon().addon?.releaseFreeMemory();
  collectWhenIdle({ after: releaseFreeMemory });
  const mostGarbageBytes = garbageBytes(config);
  if (mostGarbageBytes !== undefined) {
    keepYoungHeapSmall();
    collectEarly(mostGarbageBytes, releaseFreeMemory);
  }
  lowerThreadsOfV8();
  const logger = await createLogger(config.logLevel, options.environment);
  logNodeWarnings(logger);
  const ending = new Ending(logger);
  const fatal = (error: unknown): void => {
    logger.error({ err: error }, 'the server ends because of an error');
    // `process.exit` waits for threads that wait for the disk. With a stalled disk it would never return.
    if (error instanceof Error && 'code' in error && error.code === stalledDisk) {
      process.kill(process.pid, 'SIGKILL');
    }
    process.exit(FAILED);
  };
  // Called before other handlers, so that the log always has the error that ends the server.
  process.prependListener('uncaughtException', fatal);
  process.prependListener('unhandledRejection', fatal);
  const stopped = stopSignal();
  let running: RenewingDaemon | undefined;
  // Without a handler, the signal would end a server that still starts.
  process.on('SIGHUP', () => {
    logger.info(
      {},
      'SIGHUP: reading the certificates and the access file again; other settings need a restart',
    );
    void running?.reload();
  });
  const { version } = options;
  logger.info({ version, processId: process.pid, dataDir: config.dataDir }, 'starting');
  for (const warning of config.warnings) logger.warn({}, warning);
  const neededBytes =
    config.memoryLimit ?? (config.witness ? 0 : smallestMemoryLimit(config.memory));
  if (cgroupMemory !== undefined && cgroupMemory < neededBytes) {
    logger.warn(
      { cgroupBytes: cgroupMemory, neededBytes },
      'the cgroup allows less memory than this server may need, so the kernel may kill it: see --memory-limit',
    );
  }
  let isAlive = (): boolean => true;
  const manager = serviceManager(options.environment, () => isAlive(), logger);
  // The other servers of a new cluster may be started much later. The service manager must not wait for them.
  const onWaiting = (because: string): void => manager.ready(`waits for its cluster: ${because}`);
  const starting = RenewingDaemon.start({ config, logger, version, fatal, onWaiting }).catch(
    (error) => explainDenial(error, config.dataDir),
  );
  // The start can take long, for example while a server waits to join its cluster. A signal must end it too.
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
  ending.killAfter(config.stopTimeout + CLOSING_MS, 'the server does not close its files');
  await stop(daemon, manager, logger);
  await ending.finish();
}

async function stop(
  daemon: RenewingDaemon,
  manager: ServiceManager,
  logger: Logger,
): Promise<void> {
  manager.stopping();
  logger.info({}, 'stopping');
  await daemon.stop();
  manager.close();
  logger.info({}, 'stopped');
}

/** Resolves at the first signal; the second ends the process. */
function stopSignal(): Promise<undefined> {
  return new Promise((resolve) => {
    let count = 0;
    for (const signal of ['SIGTERM', 'SIGINT'] as const) {
      process.on(signal, () => {
        count += 1;
        if (count > 1) process.exit(FAILED);
        resolve(undefined);
      });
    }
  });
}

/**
 * Returns a function that tells whether the server is alive. The event loop is alive, since it calls the function. So the
 * function only checks whether Raft has answered lately.
 */
function raftIsAlive(daemon: RenewingDaemon, { environment }: RunOptions): () => boolean {
  const periodMs = Number(environment.WATCHDOG_USEC ?? 0) / 1000;
  let answeredAt = performance.now();
  return () => {
    void daemon.status().then(
      () => {
        answeredAt = performance.now();
      },
      () => {},
    );
    return performance.now() - answeredAt < WATCHDOG_PERIODS * periodMs;
  };
}

/** Adds the next step to "permission denied". The usual cause is a file that root has created with a command. */
function explainDenial(error: NodeJS.ErrnoException, directory: string): never {
  if (error.code !== 'EACCES') throw error;
  throw new StartFailure(
    `${error.message}: all files must belong to the user of the server; run: sudo chown -R --reference=${directory} ${directory}`,
    { cause: error },
  );
}
