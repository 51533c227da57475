import { Worker, type WorkerOptions } from 'node:worker_threads';
import { EmbeddedServer } from './embedded-server.ts';
import type { LogLine } from './log-line.ts';
import type { ServerThreadData, TestControls } from './messages.ts';
import type { ServerSettings } from './server-settings.ts';

/** How the application works with the server that it starts. */
export interface StartOptions {
  /** Called for each line of the log, from the start on. Without it a server writes no log. */
  readonly log?: (line: LogLine) => void;
  /** Gives up a start that takes too long, for example because the other servers of the cluster do not run. */
  readonly signal?: AbortSignal;
}

/** The compiled file runs the compiled thread, the source runs the source. */
const isSource = import.meta.url.endsWith('.ts');
const ENTRY = new URL(
  isSource ? '../server/embedded-worker.ts' : './embedded-worker.js',
  import.meta.url,
);

/** SQLite's recursion needs this much. */
const STACK_MIB = 4;

/**
 * Starts a server inside of this application. Resolves when the server is in its cluster and serves clients. The server has threads
 * of its own, so it does not delay the event loop of the application. It handles no signals, writes nothing to stdout or stderr, and
 * reads no variables of the environment.
 * @throws Error that says which setting is wrong, or why the server cannot start
 */
export function startServer(
  settings: ServerSettings = {},
  options: StartOptions = {},
): Promise<EmbeddedServer> {
  return startThread(settings, options, undefined);
}

/**
 * The same for a server of a test cluster.
 * @internal
 */
export async function startThread(
  settings: ServerSettings,
  { log, signal }: StartOptions,
  test: TestControls | undefined,
): Promise<EmbeddedServer> {
  signal?.throwIfAborted();
  const texts = textsOf(log === undefined ? { logLevel: 'silent', ...settings } : settings);
  const worker = new Worker(ENTRY, {
    // The source needs the loader for TypeScript that the flags name.
    ...(isSource ? {} : withoutFlagsOfNode()),
    name: 'dqlited',
    workerData: { settings: texts, test } satisfies ServerThreadData,
    // What packages of others print on this thread must not appear in the output of the application.
    stdout: true,
    stderr: true,
    // The addon opens files, and node:fs closes them. Node.js would warn of each.
    trackUnmanagedFds: false,
    resourceLimits: { stackSizeMb: STACK_MIB },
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
 * A thread would inherit the flags of the application's `node`. With `--input-type` it cannot start, and `--import` or `--require` would
 * run the application's modules on each thread of the server.
 */
function withoutFlagsOfNode(): WorkerOptions {
  // biome-ignore lint/style/noProcessEnv: the thread inherits all other variables
  const { NODE_OPTIONS: _, ...env } = process.env;
  return { execArgv: [], env };
}

/** The settings as texts, which the server checks in the same way as those of the command line. */
function textsOf(settings: ServerSettings): Record<string, string> {
  const given = Object.entries(settings).filter(([, value]) => value !== undefined);
  return Object.fromEntries(given.map(([name, value]) => [name, String(value)]));
}
