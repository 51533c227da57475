import { parseAddress } from '../../../base/address.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Config } from '../../../settings/config.ts';
import { hasCertificate } from '../../../settings/tls-files.ts';

/**
 * Obtains a certificate for a server that joins with a token. Does nothing if the server already
 * has one, so the token can stay in the configuration.
 * @param claim binds the address before the token is redeemed, because the certificate is issued
 * for that address
 * @throws UsageError, Failure if the token is rejected
 */
export async function getCertificate(
  { address, joinToken, tlsDir }: Config,
  claim: (address: string) => Promise<void>,
  logger: Logger,
): Promise<void> {
  if (joinToken === undefined || tlsDir === undefined || hasCertificate(tlsDir)) return;
  await claim(address);
  const endpoint = parseAddress(address);
  const hosts = endpoint !== undefined && 'host' in endpoint ? [endpoint.host] : [];
  // Loaded lazily, to save startup time and memory.
  const { obtainCertificate } = await import('../../../security/certificates/obtain.ts');
  await obtainCertificate(tlsDir, joinToken, hosts);
  logger.info({ tlsDir, hosts }, 'obtained a certificate with the join token');
}
