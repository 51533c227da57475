import { mkdtempSync, rmSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Test } from 'tap';
import { freePort, type ServerCommand, type ServerProcess, startServer } from './server-process.ts';

/** How to start a daemon. */
export interface DaemonOptions {
  /** Default: a free port. */
  readonly port?: number;
  /** Default: 127.0.0.1 */
  readonly host?: string;
  /** Default: 1. `generated`: the server chooses its id. */
  readonly id?: number | 'generated';
  readonly directory: string;
  /** More flags of `dqlited start`. */
  readonly flags?: readonly string[];
  /** A module that the process loads first. */
  readonly preload?: string;
  /** Default: the `dqlited` program of this checkout. */
  readonly command?: string;
}

/** The path of the `dqlited` program. */
export const program = join(import.meta.dirname, '../../bin/dqlited');

/** The command line of `dqlited start`. */
export function daemonCommand(options: DaemonOptions & { readonly port: number }): ServerCommand {
  const { id, port, directory, flags, host = '127.0.0.1' } = options;
  const args = [
    ...['start', '--address', `${host}:${port}`],
    ...(id === 'generated' ? [] : ['--id', String(id ?? 1)]),
    ...['--data-dir', directory, ...(flags ?? [])],
  ];
  const { command = program, preload } = options;
  if (preload === undefined) return { command, args, port, ready: 'ready' };
  const loading = ['--import', preload, program, ...args];
  return { command: process.execPath, args: loading, port, ready: 'ready' };
}

/** Starts a daemon. Resolves when it is ready. */
export async function startDaemon(options: DaemonOptions): Promise<ServerProcess> {
  return startServer(daemonCommand({ ...options, port: options.port ?? (await freePort()) }));
}

/** Starts a daemon with an empty data directory. The end of the test stops the daemon and removes the directory. */
export async function daemonFor(t: Test, flags: readonly string[] = []): Promise<ServerProcess> {
  const directory = await temporaryDirectory(t);
  const daemon = await startDaemon({ directory, flags });
  t.teardown(() => daemon.kill());
  return daemon;
}

/** An empty directory. The end of the test removes it. */
export async function temporaryDirectory(t: Test): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'dqlited-test-'));
  // A server that is being killed may still make a file in it.
  t.teardown(() => rm(directory, { recursive: true, force: true, maxRetries: 5 }));
  return directory;
}

/** An empty directory for a program without a test runner. The end of the process removes it. */
export function directoryUntilExit(): string {
  const directory = mkdtempSync(join(tmpdir(), 'dqlited-run-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** The lines of a daemon's log with the level error or fatal. */
export function errorLines(daemon: ServerProcess): string[] {
  return daemon
    .log()
    .split('\n')
    .filter((line) => {
      // The level is a number, where 50 is error, or a name.
      const level = /"level":(\d+|"\w+")/.exec(line)?.[1] ?? '0';
      return Number(level) >= 50 || /error|fatal/.test(level);
    });
}
