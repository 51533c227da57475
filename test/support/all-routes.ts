import { routeTable } from '../../src/frontends/http/route-table.ts';

function stubbedTable() {
  // Building the table only passes the server's components to constructors, so a stub will do.
  const anything = new Proxy(() => {}, {
    get: (_, key) => (key === Symbol.toPrimitive ? () => 1 : anything),
    apply: () => anything,
  });
  return routeTable(anything, '');
}

/** Returns all routes of the HTTP server. */
export function allRoutes() {
  return stubbedTable().routes;
}

/** Returns the routes that upgrade a connection to a WebSocket. */
export function allUpgrades() {
  return stubbedTable().upgrades;
}
