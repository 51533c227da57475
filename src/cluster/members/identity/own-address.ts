import { parseAddress } from '../../../base/address.ts';
import { UsageError } from '../../../base/errors.ts';
import { wildcardHosts } from '../../../settings/setting-kinds.ts';
import { resolveOwnName } from '../../forming/own-name.ts';

/**
 * Checks, as far as is possible locally, that clients and other servers can reach this server at
 * `address`.
 * @param listen the value of --listen
 * @throws UsageError, NotResolvedYet with a message that suggests the correct setting
 */
export async function checkOwnAddress(
  address: string,
  listen: string | undefined,
  signal?: AbortSignal,
): Promise<void> {
  // There is nothing to check for an abstract Unix socket, which has neither a host nor a port.
  if (address.startsWith('@')) return;
  const endpoint = parseAddress(address);
  if (endpoint === undefined || !('host' in endpoint)) return;
  if (!/:\d+$/.test(address)) {
    throw new UsageError(`--address ${address} has no port: write ${address}:9001`);
  }
  const [ip = ''] = await resolveOwnName(
    endpoint.host,
    signal,
    (reason) =>
      `clients cannot reach this server at ${address}: ${reason}. Give --address the name or IP address to which clients and other servers connect`,
  );
  if (!wildcardHosts.includes(ip)) return;
  const listening = listen === undefined ? `--listen ${address} ` : '';
  throw new UsageError(
    `clients cannot connect to ${address}: write ${listening}--address HOST:${endpoint.port}, where HOST is the name or IP address to which clients and other servers connect`,
  );
}
