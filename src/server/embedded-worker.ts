/**
 * The worker thread that runs an embedded server. It is started by `src/embedded/start-server.ts`.
 */
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { assert } from '../base/assert.ts';
import { UsageError } from '../base/errors.ts';
import type { LogLine } from '../embedded/log-line.ts';
import type { FromServer, ServerThreadData, ToServer } from '../embedded/messages.ts';
import { type LogTarget, ServerLog } from '../observe/server-log.ts';
import { useTestNetwork } from '../runtime/native/test-network.ts';
import { threadSocket } from '../runtime/native/thread-socket.ts';
import { governMemory } from '../runtime/process/memory-policy/collector.ts';
import { logNodeWarnings } from '../runtime/process/node-warnings.ts';
import { packageVersion } from '../runtime/process/package-version.ts';
import { useTestClock } from '../runtime/process/wall-clock.ts';
import { readCredentials } from '../security/tls/credentials.ts';
import { type Config, type FlagTexts, loadConfig } from '../settings/config.ts';
import { settingNames } from '../settings/options.ts';
import { tlsFilesOf } from '../settings/tls-files.ts';
import { foundTestCluster } from './found-test-cluster.ts';
import { RestartingDaemon } from './restarting-daemon.ts';

/** The log levels, in order of increasing severity. */
const levels: readonly string[] = ['debug', 'info', 'warn', 'error'];

/** Runs a server until the application stops it. */
async function run(port: MessagePort, { settings, test }: ServerThreadData): Promise<void> {
  const post = (message: FromServer): void => port.postMessage(message);
  const fail = (error: unknown): void => {
    post({ type: 'failed', error: error instanceof Error ? error : new Error(String(error)) });
    // In a worker, `process.exit` terminates only the worker and the threads that it started, not
    // the application. The failure message posted above is still delivered.
    process.exit(1);
  };
  process.on('uncaughtException', fail);
  process.on('unhandledRejection', fail);
  if (test !== undefined) {
    useTestNetwork(test.network);
    useTestClock(test.clockMovedMs);
  }
  refuseUnknown(settings);
  const config = loadConfig(settings, {});
  if (test !== undefined) await foundTestCluster(config);
  const logger = new ServerLog(new LogToApplication(config.logLevel, post));
  logNodeWarnings(logger);
  for (const warning of config.warnings) logger.warn({}, warning);
  const daemon = await RestartingDaemon.start({
    config,
    logger,
    version: packageVersion(),
    fatal: fail,
    isEmbedded: true,
    onTransition: ({ leader }) => post({ type: 'leader', address: leader?.address }),
  });
  governMemory({ isMain: true, version: () => daemon.appliedIndex });
  port.on('message', async (message: ToServer) => {
    if (message.type === 'connect') return daemon.acceptApplication(threadSocket(message.port));
    await daemon.stop();
    process.exit(0);
  });
  const { address, consoleUrl } = daemon;
  post({
    type: 'ready',
    connectionDetails: { address, consoleUrl, tls: await certificates(config) },
  });
}

/** Rejects unknown settings. For a standalone server, the command-line parser does this. */
function refuseUnknown(settings: FlagTexts): void {
  const names: readonly string[] = settingNames;
  const unknown = Object.keys(settings).find((name) => !names.includes(name));
  if (unknown === undefined) return;
  throw new UsageError(
    `"${unknown}" is not a setting: docs/reference/configuration.md has all settings, of which --data-dir is dataDir here`,
  );
}

async function certificates(config: Config) {
  const files = tlsFilesOf(config);
  // Include the file paths, so that the application's clients can pick up rotated certificates just
  // as the server does.
  return files && { ...(await readCredentials(files)), files };
}

/** Forwards log lines to the application. */
class LogToApplication implements LogTarget {
  level: string;
  readonly #post: (message: FromServer) => void;

  constructor(level: string, post: (message: FromServer) => void) {
    this.level = level;
    this.#post = post;
  }

  debug(fields: LogLine['fields'], message: string): void {
    this.#log({ level: 'debug', fields, message });
  }

  info(fields: LogLine['fields'], message: string): void {
    this.#log({ level: 'info', fields, message });
  }

  warn(fields: LogLine['fields'], message: string): void {
    this.#log({ level: 'warn', fields, message });
  }

  error(fields: LogLine['fields'], message: string): void {
    this.#log({ level: 'error', fields, message });
  }

  #log(line: LogLine): void {
    if (this.level === 'silent' || levels.indexOf(line.level) < levels.indexOf(this.level)) return;
    this.#post({ type: 'log', line });
  }
}

assert(parentPort !== null, 'this file runs as a thread');
// `run` reports its own rejection, as an unhandled one.
void run(parentPort, workerData as ServerThreadData);
