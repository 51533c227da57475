// Plan: long, both-nodes

/** Checks a real server against RFC 9110 and RFC 9112. The nightly run repeats this with TLS. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { connect as connectSecurely } from 'node:tls';
import t from 'tap';
import { TestAuthority } from '../../support/certificates.ts';
import { daemonFor, errorLines, temporaryDirectory } from '../../support/daemon.ts';
import { sampleOf } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import { post, RawClient } from './echo-server.ts';

t.setTimeout(300_000);

const authority = await TestAuthority.create(await temporaryDirectory(t));
const { flags, texts } = await authority.issue('server', true);
const daemon = await daemonFor(t, [
  ...flags,
  '--tls',
  'optional',
  '--max-temporary-size',
  '16MiB',
  '--max-message-size',
  '2MiB',
]);

const head = (line, headers = '') => `${line} HTTP/1.1\r\nHost: h\r\n${headers}\r\n`;
const http10 = (request) => request.replace('HTTP/1.1', 'HTTP/1.0');
const query = (headers = '', path = '/app') => post(path, 'SELECT 1', headers);
const chunked = (codings, headers = '') =>
  `${head('POST /app', `${headers}Transfer-Encoding: ${codings}\r\n`)}8\r\nSELECT 1\r\n0\r\n\r\n`;
const h2c = 'Connection: Upgrade\r\nUpgrade: h2c\r\n';
const expects = 'Expect: 100-continue\r\n';
const rows = (columns, count = 60_000) => `SELECT ${columns} FROM generate_series(1, ${count})`;
const failing = rows("value, json(iif(value < 50000, '1', '{'))");

/** Each request, with the status and any other text that its response must have. */
const requests = {
  'an empty line first': [`\r\n${query()}`, 200],
  'an absolute URL': [query('', 'http://localhost/app?format=csv'), 200, 'text/csv'],
  'the host of an absolute URL': [query('', 'http://example.com/app'), 421],
  'OPTIONS *': [head('OPTIONS *'), 204],
  'a wrong method': [head('DELETE /app/dump'), 405, 'allow: GET, HEAD\r\n'],
  CONNECT: [head('CONNECT h:1'), 501],
  'two hosts': [query('Host: i\r\n'), 400],
  'an invalid host': [query().replace('Host: h', 'Host: h i'), 400],
  'HTTP/2.0': [query().replace('1.1', '2.0'), 505],
  chunks: [chunked('Chunked'), 200],
  'compressed chunks': [chunked('gzip, chunked'), 501],
  'an unknown coding': [chunked('gzip'), 400],
  'chunks in HTTP/1.0': [http10(chunked('chunked')), 400],
  'a bad chunk': [chunked('chunked').replace('8', 'z'), 400],
  'a bad chunk with an offer': [chunked('chunked', h2c).replace('8', 'z'), 400],
  'a bad header': [query('a b: c\r\n'), 400],
  'a long URL': [query(h2c, `/app?arg=${'a'.repeat(20_000)}`), 431],
  'a very long header': [query(`a: ${'a'.repeat(200_000)}\r\n`), 431],
  'raw UTF-8 in the URL': [post('/app?arg=Jos\xc3\xa9', 'SELECT ?'), 400],
  'a POST that offers a WebSocket': [query(h2c.replace('h2c', 'websocket')), 200],
  'a false precondition': [query('If-Match: "a"\r\n'), 412],
  'no 100 before 413': [head('POST /app', `${expects}Content-Length: 999999999\r\n`), 413],
  'no 100 before 404': [head('POST /a/b/c', `${expects}Content-Length: 9\r\n`), 404],
};

/** Sends a request, and returns its response once that has the length that it declares. */
async function exchange(client, request) {
  client.received = '';
  await client.send(request);
  const isComplete = () => {
    const bodyAt = client.received.indexOf('\r\n\r\n') + 4;
    const length = /content-length: (\d+)/i.exec(client.received.slice(0, bodyAt))?.[1] ?? 0;
    return bodyAt >= 4 && client.received.length >= bodyAt + Number(length);
  };
  await until(isComplete, () => `${request.slice(0, 200)} got ${client.received.slice(0, 500)}`);
  return client.received;
}

for (const isSecure of sampleOf('CONFORMANCE_TRANSPORTS', [false, true], 1)) {
  const transport = isSecure ? 'with TLS' : 'without TLS';
  const open = async (t) => {
    const target = { host: '127.0.0.1', port: daemon.port };
    const socket = isSecure ? connectSecurely({ ...target, ...texts }) : connect(target);
    t.teardown(() => void socket.destroy());
    await once(socket, isSecure ? 'secureConnect' : 'connect');
    return new RawClient(socket);
  };

  t.test(`${transport}, a request gets its response whatever preceded it`, async (t) => {
    const predecessors = { nothing: '', 'a request': query(), 'an h2c offer': query(h2c) };
    for (const [name, [request, status, text = '']] of Object.entries(requests)) {
      // With TLS, the certificate vouches for the host.
      if (status === 421 && isSecure) continue;
      for (const [before, first] of Object.entries(predecessors)) {
        const client = await open(t);
        if (first !== '') await exchange(client, first);
        const wanted = new RegExp(`^HTTP/1.1 ${status} (?=.*\r\nDate: ).*${text}`, 's');
        t.match(await exchange(client, request), wanted, `${name}, after ${before}`);
      }
    }
    for (const line of ['BREW /app', 'get /livez']) {
      t.match(await exchange(await open(t), head(line)), /^HTTP\/1.1 501/, line);
    }
  });

  t.test(
    `${transport}, the end of a body is not taken for the next request's method`,
    async (t) => {
      const client = await open(t);
      const first = post('/app', 'SELECT 1 AS one', expects);
      t.match(await exchange(client, first.slice(0, -3)), ' 100 ');
      await client.send(`one${query('a\0: b\r\n')}`);
      await until(
        () => client.hasEnded,
        () => client.received,
      );
      t.match(client.received, /HTTP\/1.1 400 .*MALFORMED/s);
    },
  );

  t.test(`${transport}, only a complete handshake upgrades an HTTP/1.0 request`, async (t) => {
    const offer = h2c.replace('h2c', 'websocket');
    const handshake = `${offer}Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${'A'.repeat(22)}==\r\n`;
    t.match(await exchange(await open(t), http10(head('GET /livez', offer))), ' 200 ');
    t.match(await exchange(await open(t), http10(head('GET /app', handshake))), ' 101 ');
  });

  t.test(`${transport}, 100 Continue asks for a body that will be read`, async (t) => {
    for (const line of ['POST /app', 'PUT /v1/namespaces/a/file']) {
      const client = await open(t);
      t.match(await exchange(client, head(line, `${expects}Content-Length: 8\r\n`)), ' 100 ');
      t.match(await exchange(client, 'SELECT 1'), line.startsWith('POST') ? ' 200 ' : ' 400 ');
    }
  });

  t.test(`${transport}, a long HTTP/1.0 response has a length or an error status`, async (t) => {
    const ask = async (request) => exchange(await open(t), http10(request));
    await ask(
      post(
        '/app',
        `CREATE TABLE IF NOT EXISTS t AS ${rows("printf('%.999c', 'x') || value || ';'", 600)}`,
      ),
    );
    const stmt = { sql: 'SELECT * FROM t' };
    for (const request of [
      post('/app?format=csv', stmt.sql),
      post('/app', `SELECT 1; ${stmt.sql}`),
      post('/app/v3/pipeline', JSON.stringify({ requests: [{ type: 'execute', stmt }] })),
      post('/app/v3/cursor', JSON.stringify({ batch: { steps: [{ stmt }] } })),
      head('GET /app/dump'),
      head('GET /v1/namespaces/app/file'),
    ]) {
      const response = await ask(request);
      t.match(response.slice(0, 500), /^HTTP\/1.1 200 .*content-length: \d{6}\r/s, request);
      t.equal(new Set(response.match(/x{999}\d+;/g)).size, 600);
    }
    t.match((await ask(post('/app?format=csv', failing))).slice(0, 900), / 400 .*malformed JSON/s);
  });
}

function curl(version, sql) {
  const url = `http://${daemon.address}/app?format=csv`;
  const args = [
    '-s',
    '--noproxy',
    '*',
    '-o',
    '/dev/null',
    '-w',
    '%{http_code}',
    version,
    '-d',
    sql,
  ];
  return new Promise((resolve) => {
    execFile('curl', [...args, url], (error, status) => resolve([status, error?.code ?? 0]));
  });
}

t.test('curl takes no failed export for a complete one', async (t) => {
  t.same(await curl('--http1.1', failing), ['200', 18]);
  t.same(await curl('--http1.0', failing), ['400', 0]);
});

t.test('an HTTP/1.0 response may exceed --max-temporary-size', async (t) => {
  t.same(await curl('--http1.0', rows('zeroblob(100000)', 200)), ['200', 0]);
  t.same(errorLines(daemon), []);
});
