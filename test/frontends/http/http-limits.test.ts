// Plan: long, both-nodes

import { connect } from 'node:net';
import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { daemonFor, errorLines } from '../../support/daemon.ts';
import { ask, execute, LibsqlStream, statement } from '../../support/libsql.ts';
import { mutated } from '../../support/mutations.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { until } from '../../support/until.ts';

const daemon = await daemonFor(t, [
  '--max-client-memory',
  '16MiB',
  '--max-message-size',
  '12MiB',
  '--max-statement-size',
  '2MiB',
]);
const url = `http://${daemon.address}/app`;
const megabyte = 'x'.repeat(1e6);
await ask(url, 'CREATE TABLE t (a)');

const pipeline = (...requests) => ask(`${url}/v3/pipeline`, `{"requests": [${requests}]}`);
const batch = (steps) => `{"type": "batch", "batch": {"steps": [${steps}]}}`;
const count = async () => JSON.parse((await ask(url, 'SELECT count(*) n FROM t')).body)[0].n;

async function heldBytes() {
  const metrics = await (await fetch(`http://${daemon.address}/metrics`)).text();
  return Number(/^dqlited_client_memory_bytes (\S+)/m.exec(metrics)[1]);
}

const untilFreed = () => until(async () => (await heldBytes()) < 500_000, 'memory is held');
const store = async (stream, id) =>
  (await stream.send({ type: 'store_sql', sql_id: id, sql: `SELECT 1 --${megabyte}` }))[0];

t.test('stored SQL counts against the memory for clients, until it is closed', async (t) => {
  const stream = new LibsqlStream(url);
  let stored = 0;
  while (stored < 30 && (await store(stream, stored).catch(() => ({}))).type === 'store_sql')
    stored++;
  t.ok(stored >= 10 && stored <= 16, `${stored} MB`);
  await stream.send({ type: 'close' }).catch(() => {});
  await untilFreed();
});

t.test('the client that holds the most is evicted to make room for another', async (t) => {
  const stream = new LibsqlStream(url);
  for (let id = 0; id < 13; id++) await store(stream, id);
  t.equal((await ask(url, `SELECT 1 -- ${megabyte.repeat(5)}\n`)).status, 200);
  const [response] = await stream.send({ type: 'execute', stmt: { sql_id: 0 } }, { type: 'close' });
  t.match(response, { code: 'BUSY', message: /--max-client-memory/ });
  await untilFreed();
});

t.test('a client that sends or reads slowly loses its memory to others', async (t) => {
  const head = (length) =>
    `POST /app HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${length}\r\n\r\n`;
  const read = 'SELECT zeroblob(12e6)';
  for (const sent of [head(12e6) + megabyte.repeat(11), head(read.length) + read]) {
    const socket = connect(daemon.port, '127.0.0.1').on('error', () => {});
    socket.write(sent);
    await until(async () => (await heldBytes()) >= 11e6, 'the memory is not counted');
    t.equal((await ask(url, `SELECT 1 -- ${megabyte.repeat(7)}\n`)).status, 200);
    await until(
      () => socket.resume().closed,
      () => `the connection is open: ${daemon.log()}`,
    );
    await untilFreed();
  }
});

t.test('beyond a limit a request is refused, and has no effect', async (t) => {
  const insert = '"stmt": {"sql": "INSERT INTO t VALUES (1)"}';
  const nested = `${'{"type": "not", "cond": '.repeat(50_000)}{"type": "is_autocommit"}${'}'.repeat(50_000)}`;
  const wide = `{"type": "or", "conds": [${Array(20_000).fill('{"type": "is_autocommit"}')}]}`;
  const members = Array.from({ length: 60_000 }, (_, i) => `"a${i}": 1`);
  const requests = [
    [
      () => pipeline(batch([`{${insert}}`, `{${insert}, "condition": ${nested}}`])),
      400,
      /nested more than 1000/,
    ],
    [() => pipeline(`${'['.repeat(2000)}${']'.repeat(2000)}`), 400, /nested more than 1000/],
    [
      () => pipeline(batch([`{${insert}}`, `{${insert}, "condition": ${wide}}`])),
      400,
      /more than 10000 parts/,
    ],
    [() => pipeline(Array(3e6).fill('{}')), 413, /--max-client-memory/],
    [() => pipeline(batch(Array(70_000).fill(`{${insert}}`))), 200, /--max-client-memory/],
    [() => ask(url, `{"sql": "SELECT 1", "args": {${members}}}`), 400, /more than 50000 members/],
    [
      () => ask(url, `{"sql": "SELECT 1", "args": [${Array(40_000).fill(1)}]}`),
      400,
      /32766 values/,
    ],
    [() => ask(url, `{"sql": "SELECT ?", "args": [${'1'.repeat(1e6)}]}`), 400, /2000 digits/],
    [() => ask(url, `INSERT INTO t VALUES (1);${'a;'.repeat(2e6)}`), 413, /--max-client-memory/],
    [
      () => ask(url, `INSERT INTO t VALUES (1); SELECT '${megabyte.repeat(3)}'`),
      400,
      /--max-statement-size/,
    ],
    [() => ask(url, `SELECT ${megabyte}`), 400, /no such column/],
    [
      () => ask(`http://${daemon.address}/api/members`, megabyte.slice(0, 70_000)),
      413,
      /65536 bytes/,
    ],
  ];
  for (const [send, expected, message] of requests) {
    const { status, body } = await send();
    t.match(
      { status, body, isShort: body.length < 30_000 },
      { status: expected, body: message, isShort: true },
    );
  }
  t.equal(await count(), 0);
  await untilFreed();
});

t.test('responses count against the memory, also names of columns', async (t) => {
  const stream = new LibsqlStream(url);
  await stream.send({ type: 'store_sql', sql_id: 1, sql: `SELECT 1 AS ${megabyte}` });
  const responses = await stream.send(...Array(30).fill({ type: 'execute', stmt: { sql_id: 1 } }), {
    type: 'close',
  });
  t.equal(responses[0].result.cols[0].name.length, 1e6);
  t.match(responses[29], { code: /TOO_LARGE/ });
  await untilFreed();
});

t.test('a long script and a long batch have all their results', async (t) => {
  const numbers = Array.from({ length: 5000 }, (_, i) => i + 1);
  const script = await ask(url, numbers.map((i) => `INSERT INTO t VALUES (${i});\n`).join(''));
  t.strictSame(
    JSON.parse(script.body).map(({ lastInsertId }) => lastInsertId),
    numbers,
  );
  const steps = numbers.map((i) => ({ stmt: statement('SELECT ?', i) }));
  const [{ result }] = await new LibsqlStream(url).send(
    { type: 'batch', batch: { steps } },
    { type: 'close' },
  );
  t.strictSame(
    result.step_results.map(({ rows }) => Number(rows[0][0].value)),
    numbers,
  );
  await untilFreed();
});

t.test('no damaged request is answered as a bug of the server', async (t) => {
  const seed = testSeed;
  const random = seededRandom(seed);
  const pick = (list) => list[random.int(0, list.length - 1)];
  const condition = { type: 'and', conds: [{ type: 'not', cond: { type: 'error', step: 0 } }] };
  const named_args = [{ name: 'a', value: { type: 'blob', base64: 'AP8' } }];
  const steps = [
    { stmt: statement('SELECT ?, ?', 1, 'a') },
    { condition, stmt: { sql: 'SELECT :a', named_args } },
  ];
  const stored = ['store_sql', 'describe', 'sequence', 'close_sql'].map((type, i) => ({
    type,
    sql_id: 1,
    sql: i === 0 ? 'SELECT 1' : undefined,
  }));
  const samples = [
    [
      '/v2/pipeline',
      {
        baton: null,
        requests: [
          execute('SELECT ?', null),
          { type: 'batch', batch: { steps } },
          ...stored,
          { type: 'close' },
        ],
      },
    ],
    ['/v3/cursor', { baton: null, batch: { steps } }],
    [
      '?format=table&max-staleness=1s',
      ['SELECT 1', { sql: 'SELECT :a, :b', args: { a: 1.5, b: { base64: 'AP8=' } } }],
    ],
    ['?arg=a&format=spreadsheet', "SELECT ?, 'ü' -- a\n/* b */;"],
  ];
  const strangers = [null, [], {}, [[]], { toString: 1 }, '', '\0', -1, 1e300, 2 ** 60, true];
  const replacer = (_, value) =>
    random.int(0, 25) === 0 ? structuredClone(pick(strangers)) : value;
  const wrong = [];
  const statuses = new Set();
  for (
    let left = numberSetting('FUZZ_ROUNDS', { short: 100, full: 100, nightly: 6000 });
    left > 0;
    left--
  ) {
    const [path, sample] = pick(samples);
    const text = typeof sample === 'string' ? sample : JSON.stringify(sample, replacer);
    const body = random.int(0, 1) === 0 ? text : mutated(random, text);
    const header = (value) => String(mutated(random, value)).replace(/[^ -~]/g, '');
    const headers =
      random.int(0, 4) > 0
        ? {}
        : {
            accept: header('text/csv;q=0.5, */*'),
            'content-type': header('text/plain; charset=utf-16'),
          };
    const { status } = await ask(url + path, body, headers);
    statuses.add(status);
    if (status >= 500) wrong.push(`${path} ${body}`);
  }
  t.strictSame(wrong.slice(0, 3), [], `TEST_SEED=${seed}`);
  t.ok(statuses.has(200) && statuses.has(400));
  t.strictSame(errorLines(daemon).slice(0, 3), []);
});
