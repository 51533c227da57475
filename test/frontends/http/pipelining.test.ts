// Plan: long, both-nodes

import { createRequire } from 'node:module';
import t from 'tap';
import { maxWaitingRequests } from '../../../src/frontends/http/request-queue.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { until } from '../../support/until.ts';
import { EchoServer, post, type RawClient, settle, type Transport } from './echo-server.ts';

t.setTimeout(300_000);

const authority = await TestAuthority.create(await temporaryDirectory(t));
const { texts } = await authority.issue('server', true);
const tls = { ...texts, version: 'TLSv1.3' } as const;

const cases: Record<string, Transport> = {
  'the HTTP port': { reader: 'node' },
  'the main port': { reader: 'addon' },
  'the main port, with TLS': { reader: 'addon', tls },
};

const wait = post('/wait');
const offer = (protocol: string): string => `Connection: Upgrade\r\nUpgrade: ${protocol}\r\n`;
const webSocket = `GET /echo HTTP/1.1\r\nHost: h\r\n${offer('websocket')}\r\n`;

const untilTrue = (condition: () => boolean) => until(condition, () => String(condition));
/** Returns the URLs of the requests that have run since the last call. */
const ran = ({ seen }: EchoServer): string[] => seen.splice(0).map((line) => JSON.parse(line)[1]);
/** Returns the status of each response, followed by `close` if it has `Connection: close`. */
const responses = ({ received }: RawClient): string[] =>
  [...received.matchAll(/HTTP\/1\.1 (\d+) .*?\r\n\r\n/gs)].map(([head, status]) =>
    /^connection: close/im.test(head) ? `${status} close` : `${status}`,
  );

for (const [name, transport] of Object.entries(cases)) {
  t.test(name, async (t) => {
    const pipeline = async (server: EchoServer, first: string, rest: string) => {
      const client = await server.connect(t);
      await client.send(first + rest);
      return client;
    };
    const start = () => EchoServer.start(t, transport);

    await t.test('requests run one at a time, in order', async (t) => {
      const server = await start();
      const urls = Array.from({ length: 5 * maxWaitingRequests }, (_, i) => `/echo?${i}`);
      const rest = urls.map((url, i) => post(url, 'a'.repeat(i % 7 === 0 ? 100_000 : 1)));
      const client = await pipeline(server, wait, rest.join(''));
      t.strictSame(ran(server), ['/wait']);
      server.release();
      await untilTrue(() => responses(client).length > urls.length);
      t.strictSame(ran(server), urls);
    });

    await t.test('a half-closed client gets every response', async (t) => {
      const server = await start();
      const client = await server.connect(t);
      client.socket.end(post('/echo').repeat(3));
      await untilTrue(() => client.hasEnded);
      t.equal(responses(client).length, 3);
    });

    await t.test('the server stops reading while requests wait', async (t) => {
      const medium = post('/echo', 'a'.repeat(20_000));
      const floods = [
        post('/echo', 'a'.repeat(1000)).repeat(15_000),
        medium + post('/echo', 'a'.repeat(1.5e7)),
      ];
      for (const flood of floods) {
        const server = await start();
        const client = await pipeline(server, wait, flood);
        for (let i = 0; i < 50; i++) await settle();
        t.ok(client.socket.writableLength > 0);
        client.socket.destroy();
        server.release();
      }
    });

    await t.test('the requests of a client that has gone do not delay a stop', async (t) => {
      const server = await start();
      const client = await pipeline(server, wait, post('/stream/200').repeat(3) + post('/echo'));
      client.socket.destroy();
      await settle();
      server.release();
      await untilTrue(() => !server.isBusy);
      await server.http.finishRequests(Number.POSITIVE_INFINITY);
      t.notOk(ran(server).includes('/echo'));
    });

    await t.test('a parse error waits for the earlier responses', async (t) => {
      const server = await start();
      const chunked = 'POST /echo HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n';
      for (const [junk, status] of [
        ['\0junk', 400],
        [post('/echo', 'a', `Cookie: ${'a'.repeat(17_000)}\r\n`), 431],
        [`${chunked}1\r\na\r\nz\r\n`, 400],
      ] as const) {
        const client = await pipeline(server, wait, post('/echo?other') + junk);
        await client.send('more junk');
        server.release();
        await untilTrue(() => client.hasEnded);
        t.strictSame(responses(client), ['200', '200', `${status} close`]);
        t.strictSame(ran(server), ['/wait', '/echo?other']);
      }
    });

    await t.test('nothing runs after a response that closes the connection', async (t) => {
      const server = await start();
      for (const [first, status] of [
        [post('/nothing'), 404],
        [post('/echo').replace('Host: h\r\n', ''), 400],
        [post('/sized/1', 'a', 'Connection: close\r\n'), 200],
      ] as const) {
        const client = await server.connect(t);
        await client.send(first + post('/echo'));
        await untilTrue(() => client.hasEnded);
        t.strictSame(responses(client), [`${status} close`]);
        t.notOk(ran(server).includes('/echo'));
      }
    });

    await t.test('a late request does not cut off the last response', async (t) => {
      const server = await start();
      const client = await server.connect(t);
      client.socket.pause();
      await client.send(post('/sized/1000000', 'a', 'Connection: close\r\n'));
      await untilTrue(() => server.seen.length > 0);
      for (let i = 0; i < 5; i++) await client.send(post('/echo'));
      client.socket.resume();
      await untilTrue(() => client.hasEnded);
      t.equal(client.received.split('\r\n\r\n')[1].length, 1_000_000);
      t.strictSame(ran(server), ['/sized/1000000']);
    });

    await t.test('no header is ignored, however many precede it', async (t) => {
      const client = await (await start()).connect(t);
      await client.send(post('/echo', 'a', `${'a:b\r\n'.repeat(2500)}Origin: http://other\r\n`));
      await untilTrue(() => responses(client).length > 0);
      t.match(responses(client), [/^403/]);
    });

    await t.test('a stop answers the request in flight, and runs no other', async (t) => {
      const server = await start();
      const client = await pipeline(server, wait, post('/echo').repeat(2));
      const stopped = server.http.finishRequests(Number.POSITIVE_INFINITY);
      server.release();
      await stopped;
      await untilTrue(() => client.hasEnded);
      t.strictSame(responses(client), ['200 close']);
      t.strictSame(ran(server), ['/wait']);
    });

    await t.test('every response closes its connection once a stop has begun', async (t) => {
      const server = await start();
      const [idle, busy] = [await server.connect(t), await server.connect(t)];
      await idle.send(post('/echo'));
      await busy.send(wait);
      server.http.stopKeepAlive();
      await idle.send(post('/echo'));
      server.release();
      await untilTrue(() => idle.hasEnded && busy.hasEnded);
      t.strictSame([idle, busy].map(responses), [['200', '200 close'], ['200 close']]);
    });

    await t.test('a WebSocket upgrade waits for the earlier responses', async (t) => {
      const server = await start();
      for (const count of [0, 2 * maxWaitingRequests]) {
        const rest = `${post('/stream/5')}${post('/echo').repeat(count)}${webSocket}one`;
        const client = await pipeline(server, wait, rest);
        await client.send(' two');
        server.release();
        await untilTrue(() => client.received.endsWith('one two'));
        await client.send(' three');
        await untilTrue(() => client.received.endsWith('\r\n\r\none two three'));
        t.strictSame(responses(client), [...Array(count + 2).fill('200'), '101']);
      }
    });

    await t.test('a declined upgrade leaves no request hanging', async (t) => {
      const server = await start();
      const offering = post('/echo?other', 'a', offer('h2c'));
      const client = await pipeline(server, wait, offering + post('/echo'));
      server.release();
      await untilTrue(() => client.hasEnded);
      t.strictSame(responses(client), ['200', '200 close']);
      t.strictSame(ran(server), ['/wait', '/echo?other']);

      const patient = await server.connect(t);
      for (let i = 0; i < 2; i++) await patient.send(offering);
      t.strictSame(responses(patient), ['200', '200'], 'without pipelining, it stays open');
    });
  });
}

t.test('if the parser cannot be watched, a declined upgrade closes the connection', async (t) => {
  const { HTTPParser } = createRequire(import.meta.url)('node:_http_common');
  t.intercept(HTTPParser, 'kOnExecute', { value: 99 });
  const client = await (await EchoServer.start(t, { reader: 'node' })).connect(t);
  await client.send(post('/echo', 'a', offer('h2c')));
  await untilTrue(() => client.hasEnded);
  t.strictSame(responses(client), ['200 close']);
});
