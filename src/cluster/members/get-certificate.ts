import { parseAddress } from '../../base/address.ts';
import type { Logger } from '../../base/logger.ts';
import type { Config } from '../../operations/settings/config.ts';
import { hasCertificate } from '../../operations/settings/tls-files.ts';
import { checkOwnAddress } from './own-address.ts';

/**
 * Gets the certificate of a server that joins with a token. Does nothing when it has a certificate, so the token may stay in the
 * configuration.
 * @param listener opens the address before the token is used, because the certificate is for this address
 * @throws UsageError, Failure when the token is refused
 */
export async function getCertificate(
  { address, joinToken, listen, tlsDir }: Config,
  listener: { open(address: string): Promise<void> },
  logger: Logger,
): Promise<void> {
  if (joinToken === undefined || tlsDir === undefined || hasCertificate(tlsDir)) return;
  await checkOwnAddress(address, listen);
  await listener.open(listen ?? address);
  const endpoint = parseAddress(address);
  const hosts = endpoint !== undefined && 'host' in endpoint ? [endpoint.host] : [];
  // Loaded only here, because it takes time and memory.
  const { obtainCertificate } = await import('../../security/certificates/obtain.ts');
  await obtainCertificate(tlsDir, joinToken, hosts);
  logger.info({ tlsDir, hosts }, 'got a certificate for the token');
}
