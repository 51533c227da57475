import { LRUCache } from 'lru-cache';
import type { Exchange, Names } from './exchange.ts';

/** The methods that a route can have. HEAD is handled like GET, without the body. */
export type Method = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';

/**
 * One row of the route table, which maps a method and a path to a handler.
 *
 * To add a route, write the handler in its own file and add a row to `route-table.ts`. Before
 * calling the handler, the server checks that the request doesn't come from a third-party web page,
 * and that the client has the required permissions. A handler responds through `Exchange` or throws
 * an `HttpError`. Any other error is a bug: it is logged, and the client receives status 500.
 */
export interface Route {
  readonly method: Method;
  /**
   * The path, without a trailing slash. A segment that starts with a colon is a parameter, which
   * the handler finds in `Exchange.names`: `/api/members/:id` sets `names.id`. A literal first
   * segment is reserved, so a database with that name is reachable only under `/db/NAME`.
   */
  readonly path: string;
  /**
   * Normally a route's literal first path segment is reserved, so `/NAME` cannot address a database
   * of that name. If true, the segment is not reserved, because this route cannot be confused with
   * a database's URL.
   */
  readonly allowsDatabaseName?: boolean;
  /**
   * The permission that the route requires. `nothing` means that anyone may call it, even remotely
   * and without TLS, so it must not reveal any data. `login` requires a database user, `manage` one
   * who manages the database `:copy` or else `:name`, and `admin` one who may change the cluster.
   */
  readonly needs: 'nothing' | 'login' | 'manage' | 'admin';
  /** If true, a route that needs `nothing` still learns who the client is, if it can log in. */
  readonly wantsIdentity?: boolean;
  /** If true, the route also works on a surplus connection, as those that need `nothing` do. */
  readonly isDiagnostic?: boolean;
  /** If true, the handler admits the request, because only its body shows if it continues a transaction. */
  readonly hasStreams?: boolean;
  readonly handle: (exchange: Exchange) => void | Promise<void>;
}

/** The fields of a route that `Router` needs. */
export type RoutePattern = Pick<Route, 'allowsDatabaseName' | 'method' | 'path'>;

/** A matching route, with the values of its path parameters. */
export interface Match<R extends RoutePattern = Route> {
  readonly route: R;
  readonly names: Names;
}

interface Row<R> {
  readonly route: R;
  readonly segments: readonly string[];
}

/** Bounds on the number of cached paths and on the length of each. */
const maxRemembered = 1000;
const maxRememberedLength = 200;

/** Finds the route for a request. */
export class Router<R extends RoutePattern = Route> {
  /** The rows, grouped by the number of segments in their path. */
  readonly #rows = new Map<number, Row<R>[]>();
  /** Caches the last match of each path, since clients request the same few paths over and over. */
  readonly #found = new LRUCache<string, Match<R>>({ max: maxRemembered });
  /** The first segments that are reserved, and so cannot name a database. */
  readonly #taken = new Set<string>();

  constructor(routes: readonly R[]) {
    for (const route of routes) {
      const segments = segmentsOf(route.path);
      const [first = ''] = segments;
      if (!first.startsWith(':') && route.allowsDatabaseName !== true) this.#taken.add(first);
      const rows = this.#rows.get(segments.length) ?? [];
      rows.push({ route, segments });
      this.#rows.set(segments.length, rows);
    }
  }

  /**
   * Returns the route for a method and path. If there is none, returns the methods that the path
   * does allow, or an empty list if the path is unknown.
   */
  find(method: string, path: string): Match<R> | readonly Method[] {
    const known = this.#found.get(path);
    if (known?.route.method === method) return known;
    const found = this.#search(method, path);
    if ('route' in found && path.length < maxRememberedLength) {
      this.#found.set(path, found);
    }
    return found;
  }

  #search(method: string, path: string): Match<R> | readonly Method[] {
    const segments = segmentsOf(path);
    const wanted = method === 'HEAD' ? 'GET' : method;
    const others: Method[] = [];
    for (const { route, segments: pattern } of this.#rows.get(segments.length) ?? []) {
      if (!this.#fits(pattern, segments)) continue;
      if (route.method !== wanted) others.push(route.method);
      else return { route, names: namesOf(pattern, segments) };
    }
    return others;
  }

  #fits(pattern: readonly string[], segments: readonly string[]): boolean {
    return pattern.every((segment, i) => {
      const given = segments[i] ?? '';
      if (!segment.startsWith(':')) return segment === given;
      return given !== '' && !(i === 0 && this.#taken.has(given));
    });
  }
}

function segmentsOf(path: string): string[] {
  // Collapse double slashes, which some clients produce by appending to a URL with a trailing
  // slash.
  return path
    .replace(/\/{2,}/g, '/')
    .replace(/\/$/, '')
    .split('/')
    .slice(1);
}

function namesOf(pattern: readonly string[], segments: readonly string[]): Names {
  const names: Record<string, string> = {};
  for (const [i, segment] of pattern.entries()) {
    if (segment.startsWith(':')) names[segment.slice(1)] = decoded(segments[i] ?? '');
  }
  return names;
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
