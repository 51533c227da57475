import type { Exchange, Names } from './exchange.ts';

/** The methods that routes can have. HEAD is answered like GET, without the body. */
export type Method = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';

/**
 * One row of the table of routes: what the server does for a method and a path.
 *
 * To add one, write the handler in a file of its own, and add a row to `route-table.ts`. The server has then checked that
 * the request comes from no foreign web page, and that the client may do what the row needs. A handler answers with one of
 * the methods of `Exchange`, or throws an `HttpError`. Any other error that it throws is a bug: it is logged, and the client
 * gets the status 500.
 */
export interface Route {
  readonly method: Method;
  /**
   * The path, without a slash at its end. A segment that begins with a colon takes any text, which the handler finds in
   * `Exchange.names`: `/api/members/:id` has `names.id`. The first fixed segment of a path is no name of a database any more:
   * such a database is reached below `/db/NAME`.
   */
  readonly path: string;
  /** A database may have the first segment of the path as its name all the same: no URL of a database looks like this route. */
  readonly leavesName?: boolean;
  /**
   * The rights that the client must have. `nothing`: anybody gets the answer, also from other machines and without TLS. So it must not
   * tell anything of the data. `login`: a user of databases. `admin`: somebody who may change the cluster.
   */
  readonly needs: 'nothing' | 'login' | 'admin';
  readonly handle: (exchange: Exchange) => void | Promise<void>;
}

/** The fields of a route that `Router` needs. */
export type Place = Pick<Route, 'leavesName' | 'method' | 'path'>;

/** A route that fits a path, and the texts of its segments that begin with a colon. */
export interface Match<R extends Place = Route> {
  readonly route: R;
  readonly names: Names;
}

interface Row<R> {
  readonly route: R;
  readonly segments: readonly string[];
}

/** How many paths are remembered, and how long they may be. */
const MAX_REMEMBERED = 1000;
const MAX_REMEMBERED_LENGTH = 200;

/** Finds the route for a request. */
export class Router<R extends Place = Route> {
  /** Rows by the number of segments of their path. */
  readonly #rows = new Map<number, Row<R>[]>();
  /** The routes of recent requests, by method and path. Clients ask for few paths, many times. */
  readonly #found = new Map<string, Match<R>>();
  /** The first segments that no name of a database can have. */
  readonly #taken = new Set<string>();

  constructor(routes: readonly R[]) {
    for (const route of routes) {
      const segments = segmentsOf(route.path);
      const [first = ''] = segments;
      if (!first.startsWith(':') && route.leavesName !== true) this.#taken.add(first);
      const rows = this.#rows.get(segments.length) ?? [];
      rows.push({ route, segments });
      this.#rows.set(segments.length, rows);
    }
  }

  /** The route for a method and a path. Else the methods that the path has: none when there is no such path. */
  find(method: string, path: string): Match<R> | readonly Method[] {
    const request = `${method} ${path}`;
    const known = this.#found.get(request);
    if (known !== undefined) return known;
    const found = this.#search(method, path);
    if ('route' in found && path.length < MAX_REMEMBERED_LENGTH) {
      if (this.#found.size >= MAX_REMEMBERED) this.#found.clear();
      this.#found.set(request, found);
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
  // Some clients append their segment to a URL that ends with a slash, with another slash.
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
