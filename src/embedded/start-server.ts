import { Worker, type WorkerOptions } from 'node:worker_threads';
import { youngGeneration } from '../runtime/process/memory-policy/sizes.ts';
import { EmbeddedServer } from './embedded-server.ts';
import type { LogLine } from './log-line.ts';
import type { ServerThreadData, TestControls } from './messages.ts';
import type { ServerSettings } from './server-settings.ts';

/** Options that integrate a server with the host application. */
export interface StartOptions {
  /**
   * Called for each log entry, including those during startup. If omitted, the server does not log.
   */
  readonly log?: (line: LogLine) => void;
  /**
   * Aborts a startup that takes too long, for example because the cluster's other servers are not
   * running.
   */
  readonly signal?: AbortSignal;
}

/**
 * Selects the worker's entry point: TypeScript when running from source, and JavaScript when
 * compiled.
 */
const isSource = import.meta.url.endsWith('.ts');
const workerEntry = new URL(
  isSource ? '../server/embedded-worker.ts' : './embedded-worker.cjs',
  import.meta.url,
);

/** The stack size that SQLite's recursion requires. */
const stackMib = 4;

/**
 * Starts a server inside the application's process, and resolves once it has joined its cluster and
 * is serving clients. The server runs on its own threads, so it does not block the application's
 * event loop. It installs no signal handlers, writes nothing to stdout or stderr, and takes no
 * settings from the environment.
 * @throws Error if a setting is invalid or the server cannot start
 */
export function startServer(
  settings: ServerSettings = {},
  options: StartOptions = {},
): Promise<EmbeddedServer> {
  return startThread(settings, options, undefined);
}

/**
 * Like `startServer`, but also accepts the controls of a test cluster.
 * @internal
 */
export async function startThread(
  settings: ServerSettings,
  { log, signal }: StartOptions,
  test: TestControls | undefined,
): Promise<EmbeddedServer> {
  signal?.throwIfAborted();
  const texts = stringifySettings(
    log === undefined ? { logLevel: 'silent', ...settings } : settings,
  );
  const worker = new Worker(workerEntry, {
    // When running from source, the worker must inherit the flags that install the TypeScript
    // loader.
    ...(isSource ? {} : withoutFlagsOfNode()),
    name: 'dqlited',
    workerData: { settings: texts, test } satisfies ServerThreadData,
    // Keep anything that third-party packages print on this thread out of the application's output.
    stdout: true,
    stderr: true,
    // The native addon opens file descriptors that node:fs later closes. If the worker tracked its
    // descriptors, Node.js would print a warning each time it closed one that it had not seen
    // opened.
    trackUnmanagedFds: false,
    resourceLimits: { stackSizeMb: stackMib, ...youngGeneration('main') },
  });
  const abort = (): void => void worker.terminate();
  signal?.addEventListener('abort', abort, { once: true });
  try {
    return await EmbeddedServer.running(worker, log);
  } catch (error) {
    throw signal?.aborted ? signal.reason : error;
  } finally {
    signal?.removeEventListener('abort', abort);
  }
}

/**
 * Prevents the worker from inheriting the application's Node.js flags. With `--input-type` it would
 * fail to start, and `--import` or `--require` would load the application's modules on every server
 * thread.
 */
function withoutFlagsOfNode(): WorkerOptions {
  // biome-ignore lint/style/noProcessEnv: the thread inherits all other variables
  const { NODE_OPTIONS: _, ...env } = process.env;
  return { execArgv: [], env };
}

/**
 * Converts the settings to strings, so that the server validates them exactly like command-line
 * values.
 */
function stringifySettings(settings: ServerSettings): Record<string, string> {
  const given = Object.entries(settings).filter(([, value]) => value !== undefined);
  const texts = Object.fromEntries(given.map(([name, value]) => [name, String(value)]));
  // This setting needs a unit, but a JavaScript number of milliseconds is unambiguous.
  if (typeof settings.backupKeep === 'number') texts.backupKeep += ' ms';
  return texts;
}
