interface Server {
  readonly id: number | string;
  readonly address: string;
}

/** People choose short ids. Those that a server makes for itself have about 20 digits, and tell nobody anything. */
const MAX_DIGITS = 4;

export function hasShortId({ id }: Server): boolean {
  return String(id).length <= MAX_DIGITS;
}

/** The name of a server in a sentence: `server 3`, or `server 10.0.0.3:9001`. */
export function nameOf(server: Server): string {
  return `server ${hasShortId(server) ? server.id : server.address}`;
}

/** The address without the domain, which the servers of a cluster share: `db-1:9001` for `db-1.example.org:9001`. */
export function shortAddress(address: string): string {
  return address.replace(/^([a-z][\w-]*)\.[^:]*/i, '$1');
}
