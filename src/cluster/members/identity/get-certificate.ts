import { parseAddress } from '../../../base/address.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Config } from '../../../settings/config.ts';
import { hasCertificate } from '../../../settings/tls-files.ts';

/** The configuration of a server that has to redeem its join token. */
export type InvitedConfig = Config & {
  readonly [Name in 'joinToken' | 'tlsDir']: NonNullable<Config[Name]>;
};

/** A server that has a certificate ignores its join token, so that can stay in the configuration. */
export function needsCertificate(config: Config): config is InvitedConfig {
  const { joinToken, tlsDir } = config;
  return joinToken !== undefined && tlsDir !== undefined && !hasCertificate(tlsDir);
}

/**
 * Redeems the join token for a certificate for this server's address.
 * @throws UsageError, Failure if the token is rejected
 */
export async function getCertificate(
  { address, joinToken, tlsDir }: InvitedConfig,
  logger: Logger,
): Promise<void> {
  const endpoint = parseAddress(address);
  const hosts = endpoint !== undefined && 'host' in endpoint ? [endpoint.host] : [];
  // Loaded lazily, to save startup time and memory.
  const { obtainCertificate } = await import('../../../security/certificates/obtain.ts');
  await obtainCertificate(tlsDir, joinToken, hosts);
  logger.info({ tlsDir, hosts }, 'obtained a certificate with the join token');
}
