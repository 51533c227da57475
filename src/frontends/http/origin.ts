import { isIP, type Socket } from 'node:net';
import { LRUCache } from 'lru-cache';
import { HttpError } from './http-error.ts';
import type { RequestHead } from './request-head.ts';
import type { SafeResponse } from './safe-response.ts';

/**
 * Matches names that cannot be registered publicly, and so resolve only within the local network.
 */
const privateName = /^([^.]+|.*\.(localhost|local|internal))$/i;

/** The host names under which this server is known, and the web origins that may use it. */
export interface Site {
  /** The host names, in lowercase. `*.example.com` matches every name with that suffix. */
  readonly hosts: readonly string[];
  readonly origins: readonly string[];
}

/** How long a browser may cache the response to a CORS preflight. */
const preflightSeconds = 600;

/**
 * Rejects requests that a third-party web page makes through a user's browser. The browser can
 * reach servers that the page's author cannot, such as those on the user's own machine.
 *
 * There are two attacks. In a cross-origin request, the browser identifies the page in `Origin` or
 * `Sec-Fetch-Site`. In DNS rebinding, the author briefly points the page's own host name at this
 * server, so the browser considers the request same-origin and only `Host` gives it away. TLS
 * connections need no `Host` check, because the certificate wouldn't match that name.
 *
 * @throws HttpError
 */
export function refuseForeignPages(request: RequestHead, site: Site): void {
  const { host = '', origin } = request.headers;
  const fromElsewhere =
    origin === undefined
      ? isCrossSite(request)
      : !site.origins.includes(origin) && !(/^https?:\/\//.test(origin) && sameHost(origin, host));
  if (fromElsewhere) {
    throw new HttpError(
      403,
      'FOREIGN_PAGE',
      'this server does not accept requests from other web pages: see --http-origin',
    );
  }
  const { isPublicName, name } = hosts.memo(host);
  const fits = (known: string): boolean =>
    known.startsWith('*.') ? name.endsWith(known.slice(1)) : name === known;
  if (isPublicName && !site.hosts.some(fits) && !isEncrypted(request.socket)) {
    const message = `without TLS this server does not accept the host name "${name}": use its IP address, or add the name to --http-host`;
    throw new HttpError(421, 'UNKNOWN_HOST', message);
  }
}

/**
 * Adds the CORS headers for an origin listed in --http-origin. Returns true if the request was a
 * preflight and has been answered.
 */
export function admitListedPage(response: SafeResponse, site: Site): boolean {
  const { headers, method } = response.req;
  const { origin, 'access-control-request-headers': wanted } = headers;
  if (origin === undefined || !site.origins.includes(origin)) return false;
  response.addHeader('access-control-allow-origin', origin);
  response.addHeader('access-control-expose-headers', '*');
  response.addHeader('vary', 'origin');
  if (method !== 'OPTIONS') return false;
  response.setHeader('access-control-allow-methods', 'GET, POST, PUT, DELETE');
  if (wanted !== undefined) response.setHeader('access-control-allow-headers', wanted);
  response.setHeader('access-control-max-age', preflightSeconds);
  response.writeHead(204).end();
  return true;
}

/** Returns the host name or IP address from the `Host` header, in lowercase. */
export function hostNameOf({ headers: { host = '' } }: RequestHead): string {
  return hosts.memo(host).name;
}

/** The parsed values of the `Host` header, which are few unless a client makes them up. */
const hosts = new LRUCache<string, { name: string; isPublicName: boolean }>({
  maxSize: 16 * 1024,
  sizeCalculation: (_, host) => host.length + 1,
  memoMethod(host) {
    const name = host
      .replace(/\.?(:\d+)?$/, '')
      .replace(/^\[|\]$/g, '')
      .toLowerCase();
    return { name, isPublicName: name !== '' && isIP(name) === 0 && !privateName.test(name) };
  },
});

/** Returns true if the socket uses TLS. */
export function isEncrypted(socket: Socket): boolean {
  return 'encrypted' in socket && socket.encrypted === true;
}

function sameHost(origin: string, host: string): boolean {
  return origin.slice(origin.indexOf('//') + 2).toLowerCase() === host.toLowerCase();
}

/** Returns true if another site triggered the request, unless the user simply followed a link. */
function isCrossSite({ headers, method }: RequestHead): boolean {
  const site = headers['sec-fetch-site'];
  if (site !== 'cross-site' && site !== 'same-site') return false;
  const followsLink =
    headers['sec-fetch-mode'] === 'navigate' && headers['sec-fetch-dest'] === 'document';
  return !(followsLink && method === 'GET');
}
