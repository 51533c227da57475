import { nullLogger } from '../base/logger.ts';
import { ownAddress, resolveWithin, withNewAddress } from '../cluster/forming/own-entry.ts';
import { listeningAddress } from '../cluster/forming/own-name.ts';
import { checkMembership, protectPort } from '../cluster/members/identity/port-protection.ts';
import { ClientAccess } from '../security/access/client-access.ts';
import type { Config } from '../settings/config.ts';
import { tlsFilesOf } from '../settings/tls-files.ts';
import { readIdentity } from '../storage/directory/app-files.ts';

/**
 * Applies the rules by which a server refuses to open its port. It writes and locks nothing, so it
 * can run beside the server that is about to be restarted.
 * @throws what the start would throw
 */
export async function checkStart(given: Config): Promise<void> {
  const access = await ClientAccess.open(given, nullLogger);
  access.close();
  await checkMembership(given, access);
  // Only the verdict on a port without protection depends on the address, and so on DNS.
  if (given.insecure || tlsFilesOf(given) !== undefined) return;
  const signal = AbortSignal.timeout(Math.max(given.resolveTimeout, 1000));
  const stored = (await readIdentity(given.dataDir))?.address;
  const own = await ownAddress(given, resolveWithin(signal));
  const config = await withNewAddress({ ...given, address: own }, stored);
  const address = config.origins.address === 'default' ? (stored ?? own) : own;
  protectPort(config, await listeningAddress(config.listen ?? address, signal));
}
