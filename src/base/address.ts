/**
 * A socket address in the form that `net.connect` and `Server.listen` accept. A path that starts
 * with a NUL byte is a Linux abstract Unix socket. `ip` selects one of the host's addresses.
 */
export type Endpoint =
  | { readonly host: string; readonly port: number; readonly ip?: string }
  | { readonly path: string };

/** The port for an address that does not specify one. The C dqlite tools use the same default. */
const defaultPort = 8080;

/**
 * The maximum length of an abstract socket name. The kernel allows 108 bytes, including the leading
 * NUL.
 */
const abstractNameLimitBytes = 107;

/**
 * Parses `host:port`, `[v6]:port`, `host` or `@name` (an abstract Unix socket). Returns undefined
 * for anything else. Use the result only to connect or listen. To check whether two addresses refer
 * to the same server, compare the original strings.
 */
export function parseAddress(address: string): Endpoint | undefined {
  if (address.startsWith('@')) {
    const name = address.slice(1);
    const fits = name !== '' && Buffer.byteLength(name) <= abstractNameLimitBytes;
    return fits && !name.includes('\0') ? { path: `\0${name}` } : undefined;
  }
  const match = /^(?:\[([0-9A-Fa-f:.%a-z]+)\]|([^\s:[\]/@]+))(?::(\d{1,5}))?$/.exec(address);
  if (match === null) return undefined;
  const host = match[1] ?? match[2] ?? '';
  const port = match[3] === undefined ? defaultPort : Number(match[3]);
  return port >= 1 && port <= 65535 ? { host, port } : undefined;
}

/** Formats a host and a port as an address, with brackets around an IPv6 host. */
export function withPort(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Returns the host name or IP address in an address, if it has one. */
export function hostOf(address: string): string | undefined {
  const endpoint = parseAddress(address);
  return endpoint !== undefined && 'host' in endpoint ? endpoint.host : undefined;
}

/** Returns true if the address is reachable only from this machine. */
export function isLocal(address: string): boolean {
  const endpoint = parseAddress(address);
  if (endpoint === undefined) return false;
  return 'path' in endpoint || /^(localhost|127\..*|::1)$/i.test(endpoint.host);
}

/**
 * Returns the network that a client at `ip:port` connects from: its IPv4 address, or the /64 prefix
 * of its IPv6 address, since one machine usually owns a whole /64.
 */
export function networkOf(address: string): string {
  return networkOfHost(address.replace(/:\d+$/, ''));
}

/** Like `networkOf`, for an IP address without a port. */
export function networkOfHost(ip: string): string {
  const host = unmapped(ip);
  if (!host.includes(':') || host.includes('.')) return host;
  const [head = ''] = host.split('::');
  return [...head.split(':'), '0', '0', '0'].slice(0, 4).join(':');
}

/** Removes the prefix with which a dual-stack socket reports an IPv4 address. */
export function unmapped(ip: string): string {
  return ip.replace(/^::ffff:(?=.*\.)/i, '');
}
