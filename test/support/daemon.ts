import { mkdtempSync, rmSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Test } from 'tap';
import { freePort, type ServerCommand, type ServerProcess, startServer } from './server-process.ts';
import { testEngine, textSetting } from './settings.ts';

export interface DaemonOptions {
  /** The port to listen on. Defaults to a free port. */
  readonly port?: number;
  /** The host to listen on. Defaults to 127.0.0.1. */
  readonly host?: string;
  /** The server id. Defaults to 1. With `generated`, the server chooses its own id. */
  readonly id?: number | 'generated';
  readonly directory: string;
  /** Extra flags for `dqlited start`. */
  readonly flags?: readonly string[];
  /** A module to preload into the process. */
  readonly preload?: string;
  /** The executable to run. Defaults to this checkout's `dqlited`. */
  readonly command?: string;
}

/** The path of the `dqlited` program. The test runner provides one that skips the setup check. */
export const program = textSetting('TEST_PROGRAM', join(import.meta.dirname, '../../bin/dqlited'));

/** Builds the command line for `dqlited start`. */
export function daemonCommand(options: DaemonOptions & { readonly port: number }): ServerCommand {
  const { id, port, directory, flags, host = '127.0.0.1' } = options;
  const args = [
    ...['start', '--address', `${host}:${port}`],
    ...(id === 'generated' ? [] : ['--id', String(id ?? 1)]),
    ...(testEngine === '' ? [] : ['--engine', testEngine]),
    ...['--data-dir', directory, ...(flags ?? [])],
  ];
  const { command = program, preload } = options;
  // A test that downloads packages keeps this variable, with which Node.js starts much more slowly.
  const common = { port, ready: 'ready', environment: { NODE_EXTRA_CA_CERTS: undefined } };
  if (preload === undefined) return { ...common, command, args };
  return { ...common, command: process.execPath, args: ['--import', preload, program, ...args] };
}

/** Starts a daemon and resolves once it is ready. */
export async function startDaemon(options: DaemonOptions): Promise<ServerProcess> {
  return startServer(daemonCommand({ ...options, port: options.port ?? (await freePort()) }));
}

/** Starts a daemon with an empty data directory. Both are cleaned up when the test ends. */
export async function daemonFor(t: Test, flags: readonly string[] = []): Promise<ServerProcess> {
  return daemonWith(t, { directory: await temporaryDirectory(t), flags });
}

/** Starts a daemon that is killed when the test ends. */
export async function daemonWith(t: Test, options: DaemonOptions): Promise<ServerProcess> {
  const daemon = await startDaemon(options);
  t.teardown(() => daemon.kill());
  return daemon;
}

/** Creates an empty directory that is removed when the test ends. */
export async function temporaryDirectory(t: Test): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'dqlited-test-'));
  // Retry, because a server that is being killed may still create a file in the directory.
  t.teardown(() => rm(directory, { recursive: true, force: true, maxRetries: 5 }));
  return directory;
}

/**
 * Creates an empty directory that is removed when the process exits, for programs that have no test
 * runner.
 */
export function directoryUntilExit(): string {
  const directory = mkdtempSync(join(tmpdir(), 'dqlited-run-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** Returns the daemon's log lines at the error or fatal level. */
export function errorLines(daemon: ServerProcess): string[] {
  return daemon
    .log()
    .split('\n')
    .filter((line) => {
      // The level is either a name or a number, where 50 means error.
      const level = /"level":(\d+|"\w+")/.exec(line)?.[1] ?? '0';
      return Number(level) >= 50 || /error|fatal/.test(level);
    });
}
