import { isIP } from 'node:net';

/** The holder of a certificate. */
export interface Holder {
  /** The common name: the access file knows the holder by it. */
  readonly name: string;
  /** Host names and IP addresses of a server. A client has none. */
  readonly hosts: readonly string[];
  /** Only the certificate of a server convinces clients. So a client cannot pretend to be a server. */
  readonly isServer: boolean;
}

/** The common name of all servers. Their hosts tell them apart. */
export const SERVER_NAME = 'server';

/** The holder of a certificate for a server. */
export function serverOn(hosts: readonly string[]): Holder {
  return { name: SERVER_NAME, hosts, isServer: true };
}

/** The holder of a certificate for a user or a program. */
export function clientNamed(name: string): Holder {
  return { name, hosts: [], isServer: false };
}

/** Whether a certificate can name this host. */
export function isHostName(text: string): boolean {
  return isIP(text) !== 0 || (text.length <= 253 && /^[\w-]+(\.[\w-]+)*$/.test(text));
}
