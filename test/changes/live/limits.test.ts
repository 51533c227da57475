// Plan: long

import { once } from 'node:events';
import { request } from 'node:http';
import t, { type Test } from 'tap';
import { daemonFor, errorLines } from '../../support/daemon.ts';
import { metricOf, Subscriber } from '../../support/subscriber.ts';
import { until } from '../../support/until.ts';
import { ask } from '../../support/web-client.ts';

t.setTimeout(600_000);

const mib = 1024 ** 2;
const server = await daemonFor(t, [
  ...['--max-live-runs', '4', '--max-live-memory', '32MiB'],
  ...['--statement-timeout', '0', '--query-stall-timeout', '0'],
]);
const url = `http://${server.address}/app`;
const metric = (name: string) => metricOf(server.address, `dqlited_${name}`);
const untilMetric = (name: string, value: number) =>
  until(
    async () => (await metric(name)) === value,
    () => `${name} is ${value}`,
  );
const blobOf = (mebibytes: number) => `SELECT hex(zeroblob(${(mebibytes * mib) / 2}))`;

/** Subscribes, but never reads. */
function stalled(t: Test, sql: string) {
  const sent = request(`${url}/live`, { method: 'POST', agent: false }).on('error', () => {});
  t.teardown(() => sent.destroy());
  return sent.end(sql);
}

await ask(url, {
  body: `CREATE TABLE t (id INTEGER PRIMARY KEY, n, pad);
    INSERT INTO t SELECT value, 0, hex(randomblob(5000)) FROM generate_series(1, 100)`,
});

t.test('a flood of large queries waits its turn, within the memory for live queries', async (t) => {
  // Block the queue for expensive live queries. One of these two endless queries takes its only
  // slot and never releases it, and the other waits.
  const endless = [1, 2].map((i) => stalled(t, `SELECT count(*) FROM generate_series(${i}, 1e15)`));
  await untilMetric('live_query_runs_total', 2);
  await untilMetric('live_queries_waiting', 1);
  const subscribe = (i: number) =>
    Subscriber.open(t, `${url}/live?format=patch`, `SELECT * FROM t WHERE ${i + 1}`);
  const opening = Promise.all(Array.from({ length: 50 }, (_, i) => subscribe(i)));
  await untilMetric('live_query_runs_total', 52);
  await untilMetric('live_queries_waiting', 51);
  t.equal(await metric('live_queries_running'), 1);
  t.equal(await metric('live_query_memory_bytes'), 0, 'a query that waits holds no result');
  t.equal((await ask(`http://${server.address}/livez`)).status, 200);
  t.equal((await ask(url, { body: 'SELECT 1' })).status, 200);

  for (const sent of endless) sent.destroy();
  const clients = await opening;
  for (const client of clients) await client.until(/^{"columns"/);
  const heldBytes = await metric('live_query_memory_bytes');
  t.ok(heldBytes > 16 * mib && heldBytes <= 32 * mib, `${heldBytes} bytes of 50 MB are kept`);

  const latecomer = await subscribe(0);
  await latecomer.until(/^{"columns"/);
  await ask(url, { body: 'UPDATE t SET n = 1 WHERE id = 1' });
  for (const client of [...clients, latecomer]) await client.until(/"rows":\[\[1,1,"/);
  t.ok(
    clients.some(({ lines }) => lines.at(-1)?.startsWith('{"columns"')),
    'a query whose result was evicted sends the next one in full',
  );
});

t.test('when unread results fill the memory, a large query is BUSY', async (t) => {
  await untilMetric('live_query_memory_bytes', 0);
  const reader = stalled(t, blobOf(13));
  await once(reader, 'response');
  t.ok((await metric('client_memory_bytes')) < 13 * mib, 'other clients do not pay for it');
  const refused = await ask(`${url}/live`, { body: blobOf(8) });
  t.match(refused, { status: 503, body: /"code":"BUSY".*--max-live-memory/ });
  await (await Subscriber.open(t, `${url}/live`, 'SELECT 1 AS n')).until('{"rows":[{"n":1}]}');

  const headers = { accept: 'text/event-stream', 'last-event-id': 'abc' };
  const asEventSource = (sql: string) =>
    ask(`${url}/live?${new URLSearchParams({ sql })}`, { headers });
  t.match(await asEventSource(blobOf(8)), {
    status: 200,
    headers: { 'content-type': 'text/event-stream' },
    body: /^id: abc\nevent: error\ndata: {"error":{"code":"BUSY",.*}}\n\n$/,
  });
  t.equal((await asEventSource('SELECT * FROM missing')).status, 400, 'other statuses stay');

  reader.destroy();
  await untilMetric('subscriptions{kind="live"}', 1);
  await (await Subscriber.open(t, `${url}/live`, blobOf(8))).until(/^{"rows"/);
});

t.test('a result that can never fit is not retryable', async (t) => {
  await untilMetric('live_query_memory_bytes', 0);
  t.match(await ask(`${url}/live`, { body: blobOf(15) }), {
    status: 400,
    body: /"code":"RESPONSE_TOO_LARGE".*--max-live-memory/,
  });
  await untilMetric('live_query_memory_bytes', 0);
  await untilMetric('live_queries_running', 0);
  t.strictSame(errorLines(server), []);
});
