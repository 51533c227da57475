import { isLocal } from '../../base/address.ts';
import type { Logger } from '../../base/logger.ts';
import { StartFailure } from '../../runtime/process/start-failure.ts';
import type { Config } from '../../settings/config.ts';
import { tlsFilesOf } from '../../settings/tls-files.ts';
import { isRestored } from '../../storage/directory/app-files.ts';
import type { DataDirectory } from '../../storage/directory/directory.ts';

/**
 * How this server's port is protected. `this machine` means that it is unreachable from other
 * machines. `nobody checked` means that anyone who can reach it has full access.
 */
export type PortProtection = 'TLS' | 'TLS or plain text' | 'this machine' | 'nobody checked';

export interface PortProtectionDependencies {
  readonly config: Config;
  /** The address on which this server listens, with its name resolved. */
  readonly listen: string;
  readonly directory: Pick<DataDirectory, 'hasServedTls' | 'markTls' | 'path'>;
  /** Whether the data directory is empty, meaning that the server has never served clients. */
  readonly isNew: boolean;
  readonly logger: Logger;
}

const solutions =
  'create certificates with `dqlited cert init` and pass --tls-dir, or pass --insecure if only trusted machines can reach this network';

/**
 * Refuses to serve other machines without TLS unless the operator has opted in. A server that has
 * always served plaintext only logs a warning, so that an upgrade does not take it down.
 * @throws StartFailure with a message that lists the remedies
 */
export async function protectPort(deps: PortProtectionDependencies): Promise<PortProtection> {
  const { config, directory, isNew, listen, logger } = deps;
  if (tlsFilesOf(config) !== undefined) {
    if (config.tls === 'optional') return 'TLS or plain text';
    await directory.markTls();
    return 'TLS';
  }
  if (isLocal(listen)) return 'this machine';
  if (config.insecure) return 'nobody checked';
  const danger = `anyone who can reach ${listen} may read and change everything`;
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
