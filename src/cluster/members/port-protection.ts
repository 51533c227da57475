import { lookup } from 'node:dns/promises';
import { isLocal, parseAddress } from '../../base/address.ts';
import type { Logger } from '../../base/logger.ts';
import type { Config } from '../../operations/settings/config.ts';
import { tlsFilesOf } from '../../operations/settings/tls-files.ts';
import { StartFailure } from '../../runtime/process/start-failure.ts';
import { isRestored } from '../../storage/directory/app-files.ts';
import type { DataDirectory } from '../../storage/directory/directory.ts';

/**
 * Who can use the port of this server. `this machine`: the port cannot be reached from other machines. `nobody checked`: anybody
 * who reaches the port may do everything.
 */
export type PortProtection = 'TLS' | 'TLS or plain text' | 'this machine' | 'nobody checked';

/** What `protectPort` works with. */
export interface PortProtectionDependencies {
  readonly config: Config;
  /** Where this server listens. */
  readonly listen: string;
  readonly directory: Pick<DataDirectory, 'hasServedTls' | 'markTls' | 'path'>;
  /** The server has an empty data directory: it has never served. */
  readonly isNew: boolean;
  readonly logger: Logger;
}

const solutions =
  'make certificates with `dqlited cert init`, and give --tls-dir; or give --insecure if only trusted machines reach this network';

/**
 * Makes sure that a server serves other machines without TLS only if its operator wants that. A server that has always served in
 * plain text goes on with a warning, so that an update does not stop it.
 * @throws StartFailure that names the solutions
 */
export async function protectPort(deps: PortProtectionDependencies): Promise<PortProtection> {
  const { config, directory, isNew, listen, logger } = deps;
  if (tlsFilesOf(config) !== undefined) {
    if (config.tls === 'optional') return 'TLS or plain text';
    await directory.markTls();
    return 'TLS';
  }
  if (await isOnlyForThisMachine(listen)) return 'this machine';
  if (config.insecure) return 'nobody checked';
  const danger = `everybody who reaches ${listen} may read and change everything`;
  if (isNew || (await isRestored(directory.path))) {
    throw new StartFailure(`without TLS, ${danger}: ${solutions}`);
  }
  if (await directory.hasServedTls()) {
    throw new StartFailure(
      `this server had TLS before, and has no certificate now, so ${danger}: ${solutions}`,
    );
  }
  logger.warn({ listen }, `${danger}: ${solutions}`);
  return 'nobody checked';
}

async function isOnlyForThisMachine(address: string): Promise<boolean> {
  const endpoint = parseAddress(address);
  if (endpoint === undefined) return false;
  if ('path' in endpoint) return true;
  // A name that does not resolve is reported when the server listens.
  const resolved = await lookup(endpoint.host).catch(() => undefined);
  return resolved !== undefined && isLocal(`${bracketed(resolved.address)}:1`);
}

function bracketed(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}
