import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, renameSync, statSync } from 'node:fs';
import { join } from 'node:path';
import {
  freePort,
  type ServerCommand,
  type ServerProcess,
  startServer,
} from '../../support/server-process.ts';
import { toolCache } from '../../support/tool-cache.ts';

const source = join(import.meta.dirname, 'c-node/node.c');
const binary = join(toolCache, 'c-node');

export interface CNodeOptions {
  readonly directory: string;
  readonly id?: number;
  readonly port?: number;
  /** Defaults to 127.0.0.1. */
  readonly host?: string;
  /** Any of threshold=N, trailing=N, latency=MS and domain=N. c-node/node.c explains them. */
  readonly options?: readonly string[];
}

/**
 * Builds the C server's executable. Returns undefined on success, or the failed command and its
 * error.
 */
export function cNodeMissing(): string | undefined {
  if (existsSync(binary) && statSync(binary).mtimeMs > statSync(source).mtimeMs) return undefined;
  mkdirSync(join(binary, '..'), { recursive: true });
  // Compile to a temporary name and then rename it. Test files run concurrently, so another one
  // must never see a half-written binary.
  const fresh = `${binary}.${process.pid}`;
  const args = ['-O1', '-Wall', '-Wextra', '-o', fresh, source, '-ldqlite', '-lpthread'];
  try {
    execFileSync('cc', args, { stdio: 'pipe' });
    renameSync(fresh, binary);
    return undefined;
  } catch (error) {
    const reason = error instanceof Error ? error.message.split('\n').slice(0, 2).join(' ') : '';
    return `no C compiler or no libdqlite-dev (cc ${args.join(' ')}): ${reason}`;
  }
}

/**
 * Returns the C library's version, such as `1.18.6`. The system library's version comes from
 * pkg-config, because Debian's 1.11.1 reports itself as 1.10.0.
 * @param directory a directory with another build of the shared library, to query instead of the
 * system one
 */
export function cLibraryVersion(directory?: string): string {
  const [command, args, env] =
    directory === undefined
      ? (['pkg-config', ['--modversion', 'dqlite'], undefined] as const)
      : ([binary, ['--version'], { LD_LIBRARY_PATH: directory }] as const);
  return execFileSync(command, args, { env, encoding: 'utf8' }).trim();
}

/** Builds the command line for a C server. */
export function cNodeCommand(options: CNodeOptions & { readonly port: number }): ServerCommand {
  const { id, port, directory, host = '127.0.0.1' } = options;
  const args = [String(id ?? 1), `${host}:${port}`, directory, ...(options.options ?? [])];
  return { command: binary, args, port, ready: 'ready' };
}

/** Starts a C server. With an empty directory, it bootstraps a single-server cluster. */
export async function startCNode(options: CNodeOptions): Promise<ServerProcess> {
  return startServer(cNodeCommand({ ...options, port: options.port ?? (await freePort()) }));
}
