import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { cLibraryVersion, cNodeCommand, cNodeMissing } from '../test/interop/c-node.ts';
import { daemonCommand } from '../test/support/daemon.ts';
import type { ServerCommand } from '../test/support/server-process.ts';

const C_LIBRARY = 'libdqlite.so.0';

/** Where to run one server of a cluster. */
export interface Place {
  readonly id: number;
  readonly host: string;
  readonly port: number;
  readonly directory: string;
  /** The address of the server that starts the cluster; undefined for this server itself. */
  readonly first: string | undefined;
}

/** A kind of server to measure. It runs with its default settings. */
export interface Kind {
  readonly name: string;
  readonly isOurs: boolean;
  /** The servers and their clients speak TLS with the files in this directory: `tls.crt`, `tls.key` and `ca.crt`. */
  readonly certificates?: string | undefined;
  readonly commandOf: (place: Place) => ServerCommand;
}

export interface OurOptions {
  /** The servers write processor profiles to this folder. */
  readonly profile?: string | undefined;
  /** Run the program of another checkout. */
  readonly checkout?: string | undefined;
  /** See `Kind`. */
  readonly certificates?: string | undefined;
  /** The cluster keeps an archive in this directory. */
  readonly archive?: string | undefined;
}

/** Developers' machines may name certificates for npm here. Node.js would read them at each start, for 45 ms. */
export const environment = { NODE_EXTRA_CA_CERTS: '' };

/** dqlited. */
export function ourKind({ archive, profile, checkout, certificates }: OurOptions): Kind {
  return {
    name: 'dqlited',
    isOurs: true,
    certificates,
    commandOf({ first, ...place }) {
      const flags = first === undefined ? [] : ['--join', first];
      // With a delayed network, servers have addresses that are not of this machine.
      const isRemote = !place.host.startsWith('127.');
      if (isRemote && first === undefined) flags.push('--cluster', `${place.host}:${place.port}`);
      if (archive !== undefined) flags.push('--backup-to', archive);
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

/** The flags of servers and commands for the files in a directory: see `Kind`. */
export function tlsFlags(certificates: string): string[] {
  const files = { cert: 'tls.crt', key: 'tls.key', ca: 'ca.crt' };
  return Object.entries(files).flatMap(([name, file]) => [
    `--tls-${name}`,
    join(certificates, file),
  ]);
}

/** C servers. @param folder holds the C library to use, instead of the one of the system */
export function cKind(folder?: string): Kind {
  const missing = cNodeMissing();
  if (missing !== undefined) throw new Error(missing);
  if (folder !== undefined && !existsSync(join(folder, C_LIBRARY))) {
    throw new Error(`there is no ${C_LIBRARY} in ${folder}`);
  }
  return {
    name: `C ${cLibraryVersion(folder)}`,
    isOurs: false,
    commandOf({ first: _, ...place }) {
      const command = cNodeCommand(place);
      return folder === undefined
        ? command
        : { ...command, environment: { LD_LIBRARY_PATH: folder } };
    },
  };
}
