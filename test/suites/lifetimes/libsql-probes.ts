import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { allUpgrades } from '../../support/all-routes.ts';
import { HranaSocket } from '../../support/web-client.ts';
import { type Probe, probesOf, type Traits } from './probe.ts';
import { selectContents as sql } from './sql.ts';

interface Entry extends Traits {
  /** The requests to send, which include one of the row's type. */
  readonly requests: readonly object[];
}

const batch = { steps: [{ stmt: { sql } }] };
const stored: Entry = {
  shows: 'row',
  requests: [
    { type: 'store_sql', sql_id: 1, sql },
    { type: 'execute', stmt: { sql_id: 1 } },
    { type: 'close_sql', sql_id: 1 },
  ],
};
const cursor: Entry = {
  shows: 'row',
  requests: [
    { type: 'open_cursor', cursor_id: 1, batch },
    ...Array(3).fill({ type: 'fetch_cursor', cursor_id: 1, max_count: 10_000 }),
    { type: 'close_cursor', cursor_id: 1 },
  ],
};
const common: Record<string, Entry> = {
  execute: { shows: 'row', requests: [{ type: 'execute', stmt: { sql } }] },
  batch: { shows: 'row', requests: [{ type: 'batch', batch }] },
  sequence: { requests: [{ type: 'sequence', sql }] },
  describe: { shows: 'name', requests: [{ type: 'describe', sql }] },
  get_autocommit: { requests: [{ type: 'get_autocommit' }] },
  store_sql: stored,
  close_sql: stored,
};
const overHttp = { ...common, close: { requests: [] } };
const overWebSocket = {
  ...common,
  open_stream: { requests: [{ type: 'open_stream', stream_id: 2 }] },
  close_stream: { requests: [{ type: 'close_stream' }] },
  open_cursor: cursor,
  fetch_cursor: cursor,
  close_cursor: cursor,
};

/** The protocol has no table, so its request types are taken from the `switch` that serves them. */
function requestTypesIn(file: string): string[] {
  const source = readFileSync(
    join(import.meta.dirname, '../../../src/frontends/http/libsql', file),
    'utf8',
  );
  return [...source.matchAll(/^ +case '(\w+)':/gm)].map(([, type]) => type);
}

function pipelineProbe(type: string, entry: Entry): Probe {
  return {
    ...entry,
    name: `libSQL ${type} over HTTP`,
    async ask({ credential = '', name, node, site }) {
      const body = { requests: [...entry.requests, { type: 'close' }] };
      return (await site.http(node, credential, { path: `/${name}/v3/pipeline`, body })).text;
    },
  };
}

function webSocketProbe(type: string, path: string, entry: Entry): Probe {
  return {
    ...entry,
    name: `libSQL ${type} over a WebSocket at ${path}`,
    async ask({ credential, name, node }) {
      const url = `ws://${node.address}${path.replace(':database', name)}`;
      const hrana = await HranaSocket.open(url, { headers: { 'x-namespace': name } });
      const responses = [await hrana.hello(credential)];
      for (const request of [{ type: 'open_stream' }, ...entry.requests]) {
        responses.push(await hrana.request({ stream_id: 1, ...request }));
      }
      hrana.socket.terminate();
      return JSON.stringify(responses);
    },
  };
}

/** Returns a probe for each request of the libSQL protocol, and for each URL of a WebSocket. */
export function libsqlProbes(): Probe[] {
  const socketTypes = requestTypesIn('websocket/hrana-connection.ts');
  const path = '/:database';
  const otherPaths = allUpgrades()
    .map((route) => route.path)
    .filter((one) => one !== path);
  return [
    ...probesOf(
      requestTypesIn('pipeline.ts'),
      String,
      overHttp,
      (type, entry?: Entry) => entry && pipelineProbe(type, entry),
    ),
    ...probesOf(
      socketTypes,
      String,
      overWebSocket,
      (type, entry?: Entry) => entry && webSocketProbe(type, path, entry),
    ),
    ...otherPaths.map((one) => webSocketProbe('execute', one, common.execute)),
  ];
}
