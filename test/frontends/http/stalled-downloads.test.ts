// Plan: long, both-nodes

import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { get } from 'node:http';
import { finished } from 'node:stream/promises';
import t from 'tap';
import { daemonFor, errorLines } from '../../support/daemon.ts';
import { until } from '../../support/until.ts';
import { ask } from '../../support/web-client.ts';

t.setTimeout(300_000);

const table = '/proc/net/tcp';
const hex = (port = 0) => port.toString(16).toUpperCase().padStart(4, '0');

t.test(
  'a download that is not read ends after --query-stall-timeout',
  { skip: !existsSync(table) },
  async (t) => {
    const server = await daemonFor(t, ['--query-stall-timeout', '0']);
    const base = `http://${server.address}`;
    // More data than both sockets' buffers can hold.
    const body = 'CREATE TABLE t AS SELECT zeroblob(100000) FROM generate_series(1, 200)';
    t.match(await ask(`${base}/app`, { body }), { status: 200 });
    const downloads = await Promise.all(
      ['app/dump', 'v1/namespaces/app/file'].map(async (path) => {
        const [response] = await once(get(`${base}/${path}`, { agent: false }), 'response');
        return { response, path };
      }),
    );
    // Set the timeout only now, because it also applies while the server prepares a response.
    const limit = { method: 'PUT', body: '200' };
    t.match(await ask(`${base}/api/settings/queryStallTimeout`, limit), { status: 200 });
    for (const { response, path } of downloads) {
      // A client that is not reading cannot see the close, so check the server's socket in the
      // kernel's table.
      const established = new RegExp(
        `:${hex(server.port)} \\w+:${hex(response.socket.localPort)} 01 `,
      );
      await until(
        // A single read of the table can skip a row while other processes close their sockets.
        () => [1, 2, 3].every(() => !established.test(readFileSync(table, 'utf8'))),
        () => `the end of ${path}`,
      );
      await t.rejects(finished(response.resume()), /aborted/, `${path} is visibly incomplete`);
    }
    t.strictSame(errorLines(server), []);
  },
);
