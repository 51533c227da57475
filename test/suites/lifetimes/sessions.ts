import { openFlag } from '../../../src/protocol/open-flags.ts';
import { noParameters } from '../../../src/protocol/parameters.ts';
import type { Request } from '../../../src/protocol/requests.ts';
import type { Response } from '../../../src/protocol/responses.ts';
import type { Connection } from '../../../src/wire/connection.ts';
import { execute } from '../../support/libsql.ts';
import type { Node } from '../../support/test-cluster.ts';
import { HranaSocket } from '../../support/web-client.ts';
import { textOf } from './markers.ts';
import { admin, type Site } from './site.ts';

/** An administrator's session, which outlasts its database because no revocation ends it. */
export interface Session {
  run(sql: string): Promise<{ isOk: boolean; text: string }>;
  close(): void;
}

/** Sends a request, and returns all parts of its response. */
export async function exchange(connection: Connection, request: Request): Promise<Response[]> {
  connection.send(request);
  const endsWithCounts = request.kind === 'run' || request.kind === 'batch';
  const parts: Response[] = [];
  for (;;) {
    const part = await connection.receive(AbortSignal.timeout(60_000));
    // The bytes of a response are a view into the connection's buffer.
    parts.push(structuredClone(part));
    if (!('batch' in part) || (part.batch.done && !endsWithCounts)) return parts;
  }
}

export function openRequest(filename: string): Request {
  return { kind: 'open', filename, flags: openFlag.readsAnywhere, vfs: '' };
}

export async function wireSession(site: Site, node: Node, name: string): Promise<Session> {
  const connection = await site.connect(node, admin);
  await connection.ask(openRequest(name), 'database');
  return {
    async run(sql) {
      const request = {
        kind: 'run',
        database: 0n,
        sql: Buffer.from(sql),
        parameters: noParameters,
      } as const;
      // A failover closes the connection.
      const parts = await exchange(connection, request).catch(() => []);
      return { isOk: parts.at(-1)?.kind === 'ran', text: textOf(parts) };
    },
    close: () => connection.close(),
  };
}

/** Starts a query that stays in flight, because nobody reads its rows. */
export async function stalledQuery(
  site: Site,
  node: Node,
  name: string,
  literal: string,
): Promise<Connection> {
  const connection = await site.connect(node, admin);
  await connection.ask(openRequest(name), 'database');
  const sql = Buffer.from(`SELECT '${literal}', zeroblob(50000) FROM generate_series(1, 1000000)`);
  await connection.ask(
    { kind: 'querySql', schema: 0, database: 0n, sql, parameters: noParameters },
    'rows',
  );
  return connection;
}

export async function webSocketSession(_: Site, node: Node, name: string): Promise<Session> {
  const hrana = await HranaSocket.withStream(`ws://${node.address}/${name}`, admin);
  return {
    async run(sql) {
      const response = await hrana.request({ ...execute(sql), stream_id: 1 });
      return { isOk: 'result' in response, text: JSON.stringify(response) };
    },
    close: () => hrana.socket.terminate(),
  };
}
