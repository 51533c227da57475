import { lookup } from 'node:dns/promises';
import { parseAddress } from '../../base/address.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import { wildcardHosts } from '../../operations/settings/setting-kinds.ts';

/**
 * Checks that clients and other servers can connect to this server at `address`, as far as this machine can tell.
 * @param listen the value of --listen
 * @throws UsageError, Failure with a message that says what to write instead
 */
export async function checkOwnAddress(address: string, listen: string | undefined): Promise<void> {
  // An abstract unix socket has neither host nor port.
  if (address.startsWith('@')) return;
  const endpoint = parseAddress(address);
  if (endpoint === undefined || !('host' in endpoint)) return;
  if (!/:\d+$/.test(address)) {
    throw new UsageError(`--address ${address} has no port: write ${address}:9001`);
  }
  const resolved = await lookup(endpoint.host).catch((error: Error) => {
    throw new Failure(
      `clients cannot reach this server at ${address}: ${error.message}. Give --address the name or IP address to which clients and other servers connect`,
    );
  });
  if (!wildcardHosts.includes(resolved.address)) return;
  const listening = listen === undefined ? `--listen ${address} ` : '';
  throw new UsageError(
    `clients cannot connect to ${address}: write ${listening}--address HOST:${endpoint.port}, where HOST is the name or IP address to which clients and other servers connect`,
  );
}
