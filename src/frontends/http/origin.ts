import type { IncomingMessage, ServerResponse } from 'node:http';
import { isIP, type Socket } from 'node:net';
import { HttpError } from './http-error.ts';

/** Names that nobody can buy: only the own network gives them an address. */
const privateName = /^([^.]+|.*\.(localhost|local|internal))$/i;

/** The names under which users know this server, and the web pages that may use it. */
export interface Site {
  /** In lower case. `*.example.com` stands for all names that end so. */
  readonly hosts: readonly string[];
  readonly origins: readonly string[];
}

/** How long a browser may remember that a page can use this server. */
const PREFLIGHT_SECONDS = 600;

/**
 * Refuses requests that a web page of somebody else makes through the browser of a user. A browser reaches servers that the
 * author of the page does not reach, such as those on the user's own machine.
 *
 * There are two ways. A page can send a request to another server: the browser then names the page in `Origin` or
 * `Sec-Fetch-Site`. Or the author gives the name of the page the address of this server, for a moment ("DNS rebinding"): the
 * browser then takes both for the same server, and only `Host` tells the truth. A certificate would not fit that name, so
 * connections with TLS need no check of it.
 *
 * @throws HttpError
 */
export function refuseForeignPages(request: IncomingMessage, site: Site): void {
  const { host = '', origin } = request.headers;
  const fromElsewhere =
    origin === undefined
      ? isCrossSite(request)
      : !site.origins.includes(origin) && !(/^https?:\/\//.test(origin) && sameHost(origin, host));
  if (fromElsewhere) {
    throw new HttpError(
      403,
      'FOREIGN_PAGE',
      'this server takes no requests from other web pages: see --http-origin',
    );
  }
  const name = hostNameOf(request);
  const fits = (known: string): boolean =>
    known.startsWith('*.') ? name.endsWith(known.slice(1)) : name === known;
  const isKnown =
    name === '' || isIP(name) !== 0 || privateName.test(name) || site.hosts.some(fits);
  if (!isKnown && !isEncrypted(request.socket)) {
    const message = `without TLS this server does not answer as "${name}": use its IP address, or add the name to --http-host`;
    throw new HttpError(421, 'UNKNOWN_HOST', message);
  }
}

/** Lets a page of --http-origin read the answer (CORS). True: the request was a preflight, and is answered. */
export function admitListedPage(
  { headers, method }: IncomingMessage,
  response: ServerResponse,
  site: Site,
): boolean {
  const { origin, 'access-control-request-headers': wanted } = headers;
  if (origin === undefined || !site.origins.includes(origin)) return false;
  response.setHeader('access-control-allow-origin', origin);
  response.setHeader('access-control-expose-headers', '*');
  response.setHeader('vary', 'origin');
  if (method !== 'OPTIONS') return false;
  response.setHeader('access-control-allow-methods', 'GET, POST, PUT, DELETE');
  if (wanted !== undefined) response.setHeader('access-control-allow-headers', wanted);
  response.setHeader('access-control-max-age', PREFLIGHT_SECONDS);
  response.writeHead(204).end();
  return true;
}

/** The name or the IP address in the header `Host`, in lower case. */
export function hostNameOf({ headers: { host = '' } }: IncomingMessage): string {
  return host
    .replace(/\.?(:\d+)?$/, '')
    .replace(/^\[|\]$/g, '')
    .toLowerCase();
}

/** The connection has TLS. */
export function isEncrypted(socket: Socket): boolean {
  return 'encrypted' in socket && socket.encrypted === true;
}

function sameHost(origin: string, host: string): boolean {
  return origin.slice(origin.indexOf('//') + 2).toLowerCase() === host.toLowerCase();
}

/** Another page caused the request, other than by a link that the user has followed. */
function isCrossSite({ headers, method }: IncomingMessage): boolean {
  const site = headers['sec-fetch-site'];
  if (site !== 'cross-site' && site !== 'same-site') return false;
  const followsLink =
    headers['sec-fetch-mode'] === 'navigate' && headers['sec-fetch-dest'] === 'document';
  return !(followsLink && method === 'GET');
}
