export interface Server {
  readonly id: number | string;
  readonly address: string;
}

/**
 * The maximum length of an id that is shown as a server's name. Ids chosen by operators are short,
 * whereas generated ones have about 20 digits and mean nothing to a reader.
 */
const maxDigits = 4;

export function hasShortId({ id }: Server): boolean {
  return String(id).length <= maxDigits;
}

/** Names a server for use in a sentence: `server 3` or `server 10.0.0.3:9001`. */
export function nameOf(server: Server): string {
  return `server ${hasShortId(server) ? server.id : server.address}`;
}

/**
 * Strips the domain, which a cluster's servers share: `db-1.example.org:9001` becomes `db-1:9001`.
 */
export function shortAddress(address: string): string {
  return address.replace(/^([a-z][\w-]*)\.[^:]*/i, '$1');
}
