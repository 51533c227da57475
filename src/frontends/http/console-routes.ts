import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import type { Exchange } from './exchange.ts';
import { HttpError } from './http-error.ts';
import type { Route } from './route.ts';

/**
 * The web console's Content-Security-Policy. It allows the page to run only its own scripts and to
 * connect only to this server.
 */
const contentPolicy = [
  "default-src 'none'",
  "script-src 'self'",
  // A large XLSX file is compressed in a worker that the page's own script creates.
  'worker-src blob:',
  "style-src 'self'",
  "img-src 'self' data:",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join('; ');

const types: { readonly [ending: string]: string } = {
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
};

/** In a source checkout, a server can start before the console has been built. */
const notBuilt = `<!doctype html><meta charset="utf-8"><meta http-equiv="refresh" content="1">
<title>dqlited</title><p>The console is being built. This page will reload when it is ready.\n`;

/** Serves the console, a single page with its scripts and its style sheet. */
export function consoleRoutes(): readonly Route[] {
  return [
    // The page contains no data of its own. The API requests that it makes are authorized
    // individually.
    { method: 'GET', path: '/', needs: 'login', handle: servePage },
    { method: 'GET', path: '/console/:file', needs: 'login', handle: serveFile },
  ];
}

function servePage(exchange: Exchange): void {
  exchange.response.setHeader('content-security-policy', contentPolicy);
  const directory = builtDirectory();
  const page = directory === undefined ? notBuilt : readFileSync(join(directory, 'index.html'));
  exchange.send(page, 'text/html; charset=utf-8', directory === undefined ? 503 : 200);
}

/** File names change with their contents, so browsers can cache them indefinitely. */
function serveFile(exchange: Exchange): void {
  const { names, request, response } = exchange;
  const { file = '' } = names;
  const type = types[/^[\w-]+\.(\w+)$/.exec(file)?.[1] ?? ''];
  const path = join(builtDirectory() ?? '', `${file}.gz`);
  if (type === undefined || !existsSync(path)) {
    throw new HttpError(404, 'NOT_FOUND', `the console has no file ${file}: reload the page`);
  }
  const packed = readFileSync(path);
  const takesGzip = /\bgzip\b(?!\s*;\s*q=0(\.0*)?\s*(,|$))/i.test(
    String(request.headers['accept-encoding']),
  );
  response.setHeader('cache-control', 'public, max-age=31536000, immutable');
  response.setHeader('vary', 'accept-encoding');
  if (takesGzip) response.setHeader('content-encoding', 'gzip');
  exchange.send(takesGzip ? packed : gunzipSync(packed), type);
}

/**
 * Locates the directory with the built web console. Two relative paths are tried, because this
 * module is nested more deeply in the source tree than in the compiled dist/js/.
 */
function builtDirectory(): string | undefined {
  return ['../..', '../../..']
    .map((above) => join(import.meta.dirname, above, 'packages/console/dist'))
    .find((directory) => existsSync(join(directory, 'index.html')));
}
