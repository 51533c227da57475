import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import {
  cLibraryVersion,
  cNodeCommand,
  cNodeMissing,
} from '../../../test/suites/interop/c-node.ts';
import { builtRelease } from '../../../test/support/built-release.ts';
import { daemonCommand } from '../../../test/support/daemon.ts';
import type { ServerCommand } from '../../../test/support/server-process.ts';

const cLibrary = 'libdqlite.so.0';

/** Where to run one server of a cluster. */
export interface ServerLocation {
  readonly id: number;
  readonly host: string;
  readonly port: number;
  readonly directory: string;
  /** The address of the server that bootstraps the cluster, or undefined if this is that server. */
  readonly first: string | undefined;
}

/** A kind of server to measure. It runs with its default settings. */
export interface Kind {
  readonly name: string;
  readonly isOurs: boolean;
  /**
   * A directory with `tls.crt`, `tls.key` and `ca.crt`. If set, the servers and their clients use
   * TLS.
   */
  readonly certificates?: string | undefined;
  readonly commandOf: (place: ServerLocation) => ServerCommand;
}

export interface OurOptions {
  /** The directory to which the servers write CPU profiles. */
  readonly profile?: string | undefined;
  /**
   * The path of another checkout of this repository. If set, its dqlited is run instead of this
   * checkout's.
   */
  readonly checkout?: string | undefined;
  /** A directory with `tls.crt`, `tls.key` and `ca.crt`. If set, the servers use TLS. */
  readonly certificates?: string | undefined;
  /** The directory to which the cluster writes its continuous backup (`--backup-to`). */
  readonly archive?: string | undefined;
  /** A JavaScript module that adds SQL functions (`--extension`). */
  readonly extension?: string | undefined;
}

/**
 * Clear NODE_EXTRA_CA_CERTS, which developers may have set for npm. Otherwise Node.js would spend
 * 45 ms reading the certificates on every start.
 */
export const environment = { NODE_EXTRA_CA_CERTS: '' };

/** Returns the `Kind` for dqlited servers. */
export function ourKind({ archive, extension, profile, checkout, certificates }: OurOptions): Kind {
  return {
    name: 'dqlited',
    isOurs: true,
    certificates,
    commandOf({ first, ...place }) {
      const flags = first === undefined ? [] : ['--join', first];
      // The servers have non-loopback addresses when the benchmark simulates network delay.
      const isRemote = !place.host.startsWith('127.');
      if (isRemote && first === undefined) flags.push('--cluster', `${place.host}:${place.port}`);
      if (archive !== undefined) flags.push('--backup-to', archive);
      if (extension !== undefined) flags.push('--extension', extension);
      if (certificates !== undefined) flags.push(...tlsFlags(certificates));
      else if (isRemote) flags.push('--insecure');
      const command = daemonCommand({ ...place, flags });
      const program = checkout === undefined ? command.command : join(checkout, 'bin/dqlited');
      if (profile === undefined) return { ...command, command: program, environment };
      const profiling = ['--cpu-prof', `--cpu-prof-dir=${join(profile, String(place.id))}`];
      const args = [...profiling, program, ...command.args];
      return { ...command, command: process.execPath, args };
    },
  };
}

/** Returns a directory as it is, or builds a commit. */
export function checkoutOf(before: string): string {
  if (existsSync(join(before, 'bin/dqlited'))) return resolve(before);
  const args = [
    '-C',
    import.meta.dirname,
    'rev-parse',
    '--quiet',
    '--verify',
    '--short=8',
    `${before}^{commit}`,
  ];
  const { status, stdout } = spawnSync('git', args, { encoding: 'utf8' });
  if (status !== 0) throw new Error(`${before} is neither a checkout nor a commit`);
  return join(builtRelease(stdout.trim(), { isComplete: true }), '../..');
}

/** Returns the TLS flags for a directory of certificates (see `Kind`). */
export function tlsFlags(certificates: string): string[] {
  const files = { cert: 'tls.crt', key: 'tls.key', ca: 'ca.crt' };
  return Object.entries(files).flatMap(([name, file]) => [
    `--tls-${name}`,
    join(certificates, file),
  ]);
}

/**
 * Returns the `Kind` for C dqlite servers.
 * @param directory a directory that contains a build of the C dqlite library to use instead of the
 * system's
 * @param options settings other than the defaults, as in `CNodeOptions`
 */
export function cKind(directory?: string, options: readonly string[] = []): Kind {
  const missing = cNodeMissing();
  if (missing !== undefined) throw new Error(missing);
  if (directory !== undefined && !existsSync(join(directory, cLibrary))) {
    throw new Error(`there is no ${cLibrary} in ${directory}`);
  }
  return {
    name: `C ${cLibraryVersion(directory)}`,
    isOurs: false,
    commandOf({ first: _, ...place }) {
      const command = cNodeCommand({ ...place, options });
      return directory === undefined
        ? command
        : { ...command, environment: { LD_LIBRARY_PATH: directory } };
    },
  };
}
