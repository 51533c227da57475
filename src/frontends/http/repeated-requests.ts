import { LRUCache } from 'lru-cache';
import { aborted } from './http-error.ts';
import type { Route } from './route.ts';

/** A resent request arrives as soon as its connection has broken, so few ids need to be kept. */
const maxIds = 1000;
const maxIdLength = 64;

/**
 * Makes the routes refuse a request whose `dqlited-request-id` they have seen before. A browser
 * resends even a POST if a reused connection closes without a response, and a page cannot stop it.
 */
export function refusingRepeats(routes: readonly Route[]): Route[] {
  const seen = new LRUCache<string, true>({ max: maxIds });
  return routes.map((route) => ({
    ...route,
    handle(exchange) {
      const id = exchange.request.headers['dqlited-request-id'];
      if (id !== undefined) {
        const key = `${String(id).slice(0, maxIdLength)} ${exchange.identity.name}`;
        if (seen.has(key)) throw aborted('the response was lost, so the outcome is unknown');
        seen.set(key, true);
      }
      return route.handle(exchange);
    },
  }));
}
