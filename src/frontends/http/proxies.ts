import { BlockList, isIP } from 'node:net';
import type { RequestHead } from './request-head.ts';

/** The proxies listed in --trusted-proxy. */
export class TrustedProxies {
  readonly #networks = new BlockList();
  readonly #isEmpty: boolean;

  /** @param networks IP addresses or CIDR ranges */
  constructor(networks: readonly string[] = []) {
    this.#isEmpty = networks.length === 0;
    for (const network of networks) {
      const [address = '', bits] = network.split('/');
      if (bits === undefined) this.#networks.addAddress(address, familyOf(address));
      else this.#networks.addSubnet(address, Number(bits), familyOf(address));
    }
  }

  has(ip: string | undefined): boolean {
    return !this.#isEmpty && ip !== undefined && this.#networks.check(ip, familyOf(ip));
  }

  /**
   * Returns the IP address of the client behind a trusted proxy, or undefined if `X-Forwarded-For`
   * names none. Each proxy appends the address from which it received the request, so the header is
   * read from right to left, up to the first address that is not a trusted proxy. Anything further
   * left may have been forged by the client.
   */
  clientOf({ headers }: RequestHead): string | undefined {
    let client: string | undefined;
    for (const hop of String(headers['x-forwarded-for'] ?? '')
      .split(',')
      .reverse()) {
      // Some proxies include the port.
      const ip = hop.trim().replace(/^\[(.*)\](?::\d+)?$|^([\d.]+):\d+$/, '$1$2');
      if (isIP(ip) === 0) break;
      client = ip;
      if (!this.has(ip)) break;
    }
    return client;
  }
}

function familyOf(ip: string): 'ipv4' | 'ipv6' {
  return ip.includes(':') ? 'ipv6' : 'ipv4';
}
