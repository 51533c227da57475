import type { IncomingMessage } from 'node:http';
import { BlockList, isIP } from 'node:net';

/** The proxies of --trusted-proxy. */
export class TrustedProxies {
  readonly #networks = new BlockList();
  readonly #isEmpty: boolean;

  /** @param networks IP addresses, with or without the length of a prefix */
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
   * The IP address of the client that a trusted proxy has brought. Each proxy appends the address that it has seen to `X-Forwarded-For`,
   * so the client may have invented everything before the last address that is no such proxy. Undefined: the header names none.
   */
  clientOf({ headers }: IncomingMessage): string | undefined {
    let client: string | undefined;
    for (const hop of String(headers['x-forwarded-for'] ?? '')
      .split(',')
      .reverse()) {
      // Some proxies add the port.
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
