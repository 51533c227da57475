import { askControl } from '../../../src/observe/control.ts';
import { type OperationName, operationTable } from '../../../src/observe/operations.ts';
import { allRoutes } from '../../support/all-routes.ts';
import { execute } from '../../support/libsql.ts';
import { textOf } from './markers.ts';
import { type Probe, probesOf, reasons, type Traits } from './probe.ts';
import { selectContents } from './sql.ts';

interface Entry extends Traits {
  readonly query?: (name: string) => string;
  readonly body?: (name: string) => string | object;
  /** Matches enough of a response that never ends. */
  readonly enough?: RegExp;
}

const stmt = { sql: selectContents };
const batch = { steps: [{ stmt }] };
const rowsFor = (body: string | object): Entry => ({ shows: 'row', body: () => body });
const firstLine = /\S\n/;

/** The routes that need more than a plain GET. Those below a database's URL are listed once. */
const routes: Record<string, Entry | string> = {
  'POST /': rowsFor(selectContents),
  'POST /v1/execute': rowsFor({ stmt }),
  'POST /v1/batch': rowsFor({ batch }),
  'POST /v2/pipeline': rowsFor({ requests: [execute(selectContents), { type: 'close' }] }),
  'POST /v3/pipeline': rowsFor({ requests: [execute(selectContents), { type: 'close' }] }),
  'POST /v3/cursor': rowsFor({ batch }),
  'POST /wal_log.ReplicationLog/:call': { body: () => '' },
  'POST /api/explain': {
    shows: 'name',
    isCostly: true,
    body: (database) => ({ database, ...stmt }),
  },
  'POST /live': { ...rowsFor(selectContents), enough: firstLine },
  'GET /live': { shows: 'row', query: () => String(new URLSearchParams(stmt)), enough: firstLine },
  // Unlike the rest of the feed, its initial rows must not include deleted ones.
  'GET /changes': { shows: 'row', query: () => 'initial=all', enough: /"cursor".*\n/ },
  'GET /pages': { shows: 'row', enough: /"revision".*\n/ },
  'GET /dump': { shows: 'row' },
  'GET /v1/namespaces/:name/file': { shows: 'row' },
  'GET /api/statements': { shows: 'name', query: () => 'limit=1000' },
  'GET /api/slow-statements': { shows: 'name' },
  'GET /api/sessions': { shows: 'literal' },
  'GET /api/peers/sessions': { shows: 'literal' },
  // The log is an administrator's record of the past. It has statements without their values.
  'GET /api/log': { shows: 'name', allowance: 'names of ended databases' },

  'POST /v1/namespaces/:name/create': reasons.isStep,
  'POST /v1/namespaces/:name/fork/:copy': reasons.isStep,
  'PUT /v1/namespaces/:name/file': reasons.isStep,
  'DELETE /v1/namespaces/:name': reasons.isStep,
  'POST /v1/namespaces/:name/settings': { body: () => ({ changes: 'on' }) },
  'POST /v1/namespaces/:name/revoke': reasons.removesEvidence,
  'POST /v1/holders/:holder/revoke': reasons.removesEvidence,
  'POST /api/sessions/:id/kill': reasons.removesEvidence,
  'POST /api/peers/:address/sessions/:id/kill': reasons.removesEvidence,
  'DELETE /api/statements': reasons.removesEvidence,
  'PUT /api/backups/snapshots/:id': { body: () => '' },
  'PUT /api/settings/:name': reasons.changesCluster,
  'POST /api/invitations': reasons.changesCluster,
  'POST /api/admission': reasons.changesCluster,
  'POST /api/members': reasons.changesCluster,
  'DELETE /api/members/:id': reasons.changesCluster,
  'POST /api/members/:id/lead': reasons.changesCluster,
  'PUT /api/members/:id/role': reasons.changesCluster,
};

function keyOf({ method = 'GET', path }: { method?: string; path: string }): string {
  return `${method} ${path.replace(/^(\/db)?\/:database/, '') || '/'}`;
}

function httpProbe(method: string, path: string, entry: Entry = {}, label = ''): Probe {
  return {
    ...entry,
    name: `${method} ${path}${label}`,
    async ask({ credential = '', name, node, site }) {
      const filled = path.replace(/:(database|name)\b/, name).replace(/:\w+/g, '1');
      const request = {
        method,
        path: `${filled}?${entry.query?.(name) ?? ''}`,
        headers: { 'x-namespace': name },
        body: entry.body?.(name),
      };
      return (await site.http(node, credential, request, entry.enough)).text;
    },
  };
}

/** Returns a probe for each route, and for the SQL that reads pages. */
export function httpProbes(): Probe[] {
  const pages = {
    body: () => "SELECT data FROM sqlite_dbpage WHERE instr(data, CAST('zq' AS BLOB))",
  };
  const forTokens = { ...pages, askers: ['owner', 'former owner'] } as const;
  const forAdmin = {
    ...pages,
    askers: ['admin'],
    shows: 'row',
    allowance: 'deleted rows',
  } as const;
  return [
    ...probesOf(allRoutes(), keyOf, routes, ({ method, path }, entry: Entry | undefined) =>
      method === 'GET' || entry !== undefined ? httpProbe(method, path, entry) : undefined,
    ),
    httpProbe('POST', '/:database', forTokens, ' with sqlite_dbpage'),
    httpProbe('POST', '/:database', forAdmin, " with an administrator's sqlite_dbpage"),
  ];
}

const operationArguments: Partial<Record<OperationName, unknown[]>> = {
  statements: [{ sort: 'total', limit: 1000 }],
  backupSnapshot: [{ id: '1', acknowledges: false }],
};

/** Returns a probe of the control socket for each operation whose route has one. */
export function operationProbes(): Probe[] {
  return Object.entries(operationTable).flatMap(([operation, row]) => {
    const entry = routes[keyOf(row)];
    if (typeof entry === 'string') return [];
    const given = operationArguments[operation] ?? [];
    return {
      ...entry,
      name: `operation ${operation}`,
      askers: ['admin'],
      ask: async ({ node }) =>
        textOf(await askControl(node.directory, operation, 60_000, ...given)),
    };
  });
}
