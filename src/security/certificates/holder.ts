import { isIP } from 'node:net';

/** The server or client to which a certificate is issued. */
export interface Holder {
  /** The common name, which identifies the holder in the access file. */
  readonly name: string;
  /** A server's host names and IP addresses. Empty for a client. */
  readonly hosts: readonly string[];
  /**
   * Only server certificates are valid for server authentication, so a client cannot impersonate a
   * server.
   */
  readonly isServer: boolean;
}

/** The common name shared by all servers. Their certificates differ in the hosts that they list. */
export const serverName = 'server';
const maxHosts = 20;

/** Describes the holder of a server certificate. */
export function serverOn(hosts: readonly string[]): Holder {
  return { name: serverName, hosts, isServer: true };
}

/** Describes the holder of a client certificate, which may be a user or a program. */
export function clientNamed(name: string): Holder {
  return { name, hosts: [], isServer: false };
}

/** Returns true if `text` is a host name or IP address that can appear in a certificate. */
export function isHostName(text: string): boolean {
  return isIP(text) !== 0 || (text.length <= 253 && /^[\w-]+(\.[\w-]+)*$/.test(text));
}

/** Returns true if an invited server may have these hosts in its certificate. */
export function areValidHosts(hosts: readonly string[]): boolean {
  return hosts.length <= maxHosts && hosts.every(isHostName);
}

/**
 * Returns true for a name like `*.db.example`, whose asterisk matches one label. TLS libraries
 * ignore a wildcard that fewer than two labels follow.
 */
export function isWildcardName(text: string): boolean {
  return /^\*\..+\./.test(text) && isHostName(text.slice(2)) && isIP(text.slice(2)) === 0;
}
