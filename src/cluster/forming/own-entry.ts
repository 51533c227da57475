import { networkInterfaces } from 'node:os';
import { listedServers, resolveHost, withPort } from '../../admin/listed-servers.ts';
import { isLocal, parseAddress } from '../../base/address.ts';
import { UsageError } from '../../base/errors.ts';
import type { Config } from '../../operations/settings/config.ts';

/**
 * The address of this server. Without --address it is the one in --cluster that belongs to this machine.
 * @throws UsageError when none belongs to it, or several do
 */
export async function ownAddress(
  config: Config,
  resolve = resolveHost,
  own: ReadonlySet<string> = addressesOfMachine(),
): Promise<string> {
  const { address, cluster, origins } = config;
  if (cluster === undefined || origins.address !== 'default') return address;
  const { entries } = await listedServers({ address: '', cluster }, resolve);
  const found: string[] = [];
  for (const entry of entries) if (await leadsTo(own, entry, resolve)) found.push(entry);
  const [only] = found;
  if (only !== undefined && found.length === 1) return only;
  const list = cluster.join(',');
  throw new UsageError(
    only === undefined
      ? `no address in --cluster ${list} belongs to this machine: add this server to the list, or give its --address`
      : `several addresses in --cluster ${list} belong to this machine: give the --address of this server`,
  );
}

/**
 * Without --address a server keeps the address that it remembers, as long as this address leads to its machine, and the list has the
 * same port for it. Otherwise the address in --cluster counts as given.
 */
export async function withNewAddress(
  config: Config,
  remembered: string | undefined,
  resolve = resolveHost,
  own: ReadonlySet<string> = addressesOfMachine(),
): Promise<Config> {
  const { address, cluster, origins } = config;
  const isFound = cluster !== undefined && origins.address === 'default';
  if (!isFound || remembered === undefined) return config;
  const samePort = portOf(remembered) === portOf(address);
  if (samePort && (await leadsTo(own, remembered, resolve))) return config;
  return { ...config, origins: { ...origins, address: 'flag' } };
}

function portOf(address: string): number | undefined {
  const endpoint = parseAddress(address);
  return endpoint && 'port' in endpoint ? endpoint.port : undefined;
}

async function leadsTo(
  own: ReadonlySet<string>,
  entry: string,
  resolve: typeof resolveHost,
): Promise<boolean> {
  const endpoint = parseAddress(entry);
  if (endpoint === undefined || !('host' in endpoint)) return false;
  const hosts = await resolve(endpoint.host);
  return hosts.some((host) => own.has(host) || isLocal(withPort(host, 1)));
}

function addressesOfMachine(): Set<string> {
  const all = Object.values(networkInterfaces()).flatMap((one) => one ?? []);
  return new Set(all.map(({ address }) => address));
}
