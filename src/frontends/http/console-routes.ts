import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import type { Exchange } from './exchange.ts';
import { HttpError } from './http-error.ts';
import type { Route } from './route.ts';

/** The page runs its own scripts, and talks to this server only. */
const contentPolicy = [
  "default-src 'none'",
  "script-src 'self'",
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

/** In a checkout a server may start before the console is built. */
const notBuilt = `<!doctype html><meta charset="utf-8"><meta http-equiv="refresh" content="1">
<title>dqlited</title><p>The console is being built. This page shows it as soon as it is there.\n`;

/** The console: one page with its script and its style. */
export function consoleRoutes(): readonly Route[] {
  return [
    // The page itself shows no data. What it asks for is checked.
    { method: 'GET', path: '/', needs: 'login', handle: answerPage },
    { method: 'GET', path: '/console/:file', needs: 'login', handle: answerFile },
  ];
}

function answerPage(exchange: Exchange): void {
  exchange.response.setHeader('content-security-policy', contentPolicy);
  const folder = builtFolder();
  const page = folder === undefined ? notBuilt : readFileSync(join(folder, 'index.html'));
  exchange.send(page, 'text/html; charset=utf-8', folder === undefined ? 503 : 200);
}

/** The name of a file changes with its content, so browsers may keep it. */
function answerFile(exchange: Exchange): void {
  const { names, request, response } = exchange;
  const { file = '' } = names;
  const type = types[/^[\w-]+\.(\w+)$/.exec(file)?.[1] ?? ''];
  const path = join(builtFolder() ?? '', `${file}.gz`);
  if (type === undefined || !existsSync(path)) {
    throw new HttpError(404, 'NOT_FOUND', `the console has no file ${file}: reload the page`);
  }
  const packed = readFileSync(path);
  const takesGzip = /\bgzip\b/.test(String(request.headers['accept-encoding']));
  response.setHeader('cache-control', 'public, max-age=31536000, immutable');
  response.setHeader('vary', 'accept-encoding');
  if (takesGzip) response.setHeader('content-encoding', 'gzip');
  exchange.send(takesGzip ? packed : gunzipSync(packed), type);
}

/** Where the console is. In a checkout this file is deeper in the tree than in dist/js/. */
function builtFolder(): string | undefined {
  return ['../..', '../../..']
    .map((above) => join(import.meta.dirname, above, 'packages/console/dist'))
    .find((folder) => existsSync(join(folder, 'index.html')));
}
