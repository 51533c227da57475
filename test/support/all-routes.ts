import { routeTable } from '../../src/frontends/http/route-table.ts';

/** Returns all routes of the HTTP server. */
export function allRoutes() {
  // Building the table only passes the server's components to constructors, so a stub will do.
  const anything = new Proxy(() => {}, {
    get: (_, key) => (key === Symbol.toPrimitive ? () => 1 : anything),
    apply: () => anything,
  });
  return routeTable(anything, '').routes;
}
