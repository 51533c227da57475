import { isLocal } from '../../../base/address.ts';
import { StartFailure } from '../../../runtime/process/start-failure.ts';
import type { Config } from '../../../settings/config.ts';
import { tlsFilesOf } from '../../../settings/tls-files.ts';
import { isJoining, readCluster } from '../../../storage/directory/app-files.ts';

/**
 * How this server's port is protected. `this machine` means that it is unreachable from other
 * machines. `nobody checked` means that anyone who can reach it has full access.
 */
export type PortProtection = 'TLS' | 'TLS or plain text' | 'this machine' | 'nobody checked';

const solutions =
  'create certificates with `dqlited cert init` and pass --tls-dir, or pass --insecure (`insecure: true` in the configuration file)';

/**
 * Refuses to serve other machines without TLS unless the operator has opted in.
 * @param listen the address on which this server listens, with its name resolved
 * @throws StartFailure with a message that lists the remedies
 */
export function protectPort(config: Config, listen: string): PortProtection {
  if (tlsFilesOf(config) !== undefined) {
    return config.tls === 'optional' ? 'TLS or plain text' : 'TLS';
  }
  if (isLocal(listen)) return 'this machine';
  if (config.insecure) return 'nobody checked';
  throw new StartFailure(
    `without TLS, anyone who can reach ${listen} may read and change everything: ${solutions} if only trusted machines can reach this network`,
  );
}

/**
 * Refuses to start a member that would turn the other members away, and so run cut off.
 * @throws StartFailure with a message that lists the remedies
 */
export async function checkMembership(
  config: Config,
  access: { readonly admitsAnonymousMembers: boolean },
): Promise<void> {
  if (tlsFilesOf(config) !== undefined || access.admitsAnonymousMembers) return;
  if (!(await hasOtherMembers(config))) return;
  const entry = config.access === undefined ? '' : ' and put `nobody: server` in the access file';
  throw new StartFailure(
    `this server requires logins, but without TLS the members of its cluster have no credentials: ${solutions}${entry}, which lets anyone who can reach the port join and read everything`,
  );
}

async function hasOtherMembers({ bootstrap, cluster = [], dataDir, join }: Config) {
  if (join !== undefined || cluster.length > 1 || (await isJoining(dataDir))) return true;
  const members = await readCluster(dataDir);
  return members === undefined ? !bootstrap : members.length > 1;
}
