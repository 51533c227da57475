import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { PageService, type PageServiceOptions } from './page-service.ts';
import { PlaceholderWatch } from './placeholder-watch.ts';
import { SignalRelay } from './signal-relay.ts';

type Environment = Readonly<Record<string, string | undefined>>;

export interface RunOptions extends PageServiceOptions {
  readonly program: string;
  readonly args: readonly string[];
  readonly environment: Environment;
  /** The path of the SQLite extension. */
  readonly extension: string;
  /** Whether the extension registers itself with libsqlite3 through LD_PRELOAD. */
  readonly preload: boolean;
  /** The size of each connection's page cache. */
  readonly cacheBytes: number;
  /** The size at which a transaction's changed pages, and its journal, move to temporary files. */
  readonly bufferBytes: number;
}

/** The exit codes that shells use for a program that cannot be started, or is killed by a signal. */
const shellCodes = { cannotExecute: 126, notFound: 127, signalBase: 128 } as const;

/** Runs a program whose SQLite finds the mapped files in the cluster, and returns its exit code. */
export async function runProgram(options: RunOptions): Promise<number> {
  warnAboutEncoding(options);
  const service = new PageService(options);
  await service.checkCluster();
  for (const file of options.files) file.place();
  const directory = privateDirectory();
  const relay = new SignalRelay(directory);
  try {
    await Promise.all([service.listen(join(directory, 'socket')), relay.ready]);
    return await supervise(options, relay, environmentOf(options, directory));
  } finally {
    service.close();
    rmSync(directory, { recursive: true, force: true });
    relay.close();
  }
}

/** Node.js has replaced any bytes that are not UTF-8, so the program cannot get the originals. */
function warnAboutEncoding({ args, environment, warn }: RunOptions): void {
  const values = [
    ...args.map((value, at) => [`argument ${at + 1}`, value]),
    ...Object.entries(environment).map(([name, value]) => [`the variable ${name}`, value]),
  ];
  for (const [name, value] of values) {
    if (value?.includes('\ufffd'))
      warn(`${name} may not be valid UTF-8: the program gets U+FFFD in place of any invalid bytes`);
  }
}

async function supervise(
  { args, files, program, warn }: RunOptions,
  relay: SignalRelay,
  env: Environment,
): Promise<number> {
  const watch = new PlaceholderWatch(files, warn);
  try {
    const child = relay.relayTo(() => spawn(program, args, { env, stdio: 'inherit' }));
    const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals];
    watch.stop(true);
    return code ?? shellCodes.signalBase + constants.signals[signal];
  } catch (error) {
    watch.stop(false);
    const { code, message } = error as NodeJS.ErrnoException;
    const reasons: Environment = { ENOENT: 'command not found', EACCES: 'permission denied' };
    warn(`cannot run "${program}": ${reasons[code ?? ''] ?? message}`);
    return code === 'ENOENT' ? shellCodes.notFound : shellCodes.cannotExecute;
  }
}

/**
 * Creates a directory that only this user can enter. Its path is short enough for a Unix socket, and
 * has none of the characters that separate entries in LD_PRELOAD.
 */
function privateDirectory(): string {
  const preferred = resolve(tmpdir());
  const isUsable = /^[\w./-]{1,80}$/.test(preferred) && existsSync(preferred);
  return mkdtempSync(join(isUsable ? preferred : '/tmp', 'dqlited-run-'));
}

/** Returns the program's environment. native-aio/vfs/src/settings.rs reads DQLITED_RUN. */
function environmentOf(options: RunOptions, directory: string): Environment {
  const { bufferBytes, cacheBytes, environment, extension, files, preload } = options;
  const settings = [
    join(directory, 'socket'),
    Number(preload),
    cacheBytes,
    bufferBytes,
    ...files.map(({ path }) => path),
    '',
    ...files.filter(({ alias, path }) => alias !== path).map(({ alias }) => alias),
  ];
  const common = { ...environment, DQLITED_EXTENSION: extension, DQLITED_RUN: settings.join('\n') };
  if (!preload) return common;
  const preloaded = /[\s:$]/.test(extension) ? join(directory, basename(extension)) : extension;
  if (preloaded !== extension) symlinkSync(extension, preloaded);
  return { ...common, LD_PRELOAD: [environment.LD_PRELOAD, preloaded].filter(Boolean).join(':') };
}
