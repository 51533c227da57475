// Plan: long, both-nodes

import t, { type Test } from 'tap';
import { headMs } from '../../../src/frontends/http/http-server.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { sampleOf } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import {
  EchoServer,
  pieceBytes,
  post,
  type RawClient,
  settle,
  stallMs,
  type Transport,
} from './echo-server.ts';

t.setTimeout(300_000);

const authority = await TestAuthority.create(await temporaryDirectory(t));
const { texts } = await authority.issue('server', true);
const transports: Record<string, Transport> = {
  'the HTTP port': { reader: 'node' },
  'TLS 1.3': { reader: 'addon', tls: { ...texts, version: 'TLSv1.3' } },
  'with the addon': { reader: 'addon' },
  'without the addon': { reader: 'no addon' },
  'through streams': { reader: 'stream' },
  'the HTTP port, with TLS': { reader: 'node', tls: { ...texts, version: 'TLSv1.3' } },
  'TLS 1.2': { reader: 'addon', tls: { ...texts, version: 'TLSv1.2' } },
};

const responseCount = ({ received }: RawClient): number =>
  received.split('HTTP/1.1 200').length - 1;
const untilTrue = (condition: () => boolean) => until(condition, () => String(condition));

/** Starts a server, and returns a function that advances its clock and runs its periodic check. */
async function withClock(t: Test, transport: Transport) {
  const now = performance.now.bind(performance);
  let nowMs = now();
  t.capture(performance, 'now', () => nowMs);
  const server = await EchoServer.start(t, transport);
  const advance = async (ms: number): Promise<void> => {
    nowMs += ms;
    server.check();
    await settle();
  };
  return { server, advance };
}

for (const [name, transport] of sampleOf('TRANSPORTS', Object.entries(transports), 3)) {
  t.test(`${name}: idle connections and incomplete requests time out`, async (t) => {
    const { server, advance } = await withClock(t, transport);
    const open = async (...pieces: string[]): Promise<RawClient> => {
      const client = await server.connect(t);
      for (const piece of pieces) await client.send(piece);
      return client;
    };
    const clients = {
      idle: await open(post('/echo')),
      head: await open('POST /ec'),
      body: await open(post('/echo').slice(0, -1)),
      waiting: await open(post('/wait')),
    };
    const ended = () => Object.entries(clients).flatMap(([name, c]) => (c.hasEnded ? [name] : []));
    await advance(1000);
    t.strictSame(ended(), []);
    await advance(headMs);
    t.strictSame(ended(), ['idle', 'head']);
    await advance(300_000);
    t.strictSame(ended(), ['idle', 'head', 'body']);
  });

  t.test(
    `${name}: a half-closed client is answered, and a disconnect aborts the request`,
    async (t) => {
      const { server, advance } = await withClock(t, transport);
      for (const path of ['/echo', '/wait', '/stream/3']) {
        const client = await server.connect(t);
        client.socket.end(post(path));
        await client.settle();
        server.release();
        await untilTrue(() => client.hasEnded);
        t.equal(responseCount(client), 1, path);
      }
      t.equal(server.abortCount, 0);
      for (const more of ['', 'POST /ec', post('/echo')]) {
        const client = await server.connect(t);
        await client.send(post('/wait'));
        await client.send(more);
        const abortCount = server.abortCount;
        client.socket.destroy();
        await settle();
        // At first, the server cannot tell a disconnect from a half-close.
        for (let i = 0; i < 2; i++) await advance(3000);
        t.ok(server.abortCount > abortCount, more);
      }
      t.strictSame(server.errors, []);
    },
  );

  t.test(`${name}: a client that doesn't read stops the server from producing`, async (t) => {
    const { server, advance } = await withClock(t, transport);
    const untilStill = async (count: () => number): Promise<number> => {
      let before = -1;
      while (before !== count()) {
        before = count();
        await settle();
      }
      return before;
    };
    const stalled = await server.connect(t);
    stalled.socket.pause().write(post('/stream/2000'));
    t.ok((await untilStill(() => server.pieceCount)) * pieceBytes < 5e7, 'half is unsent');
    for (let i = 0; i < 3; i++) await advance(stallMs);
    stalled.socket.resume();
    await untilTrue(() => stalled.hasEnded);
    t.ok(stalled.received.length < 5e7, 'the stall timeout has closed the connection');

    const client = await server.connect(t);
    client.socket.pause();
    const count = 200;
    for (let i = 0; i < count; i++) await client.send(post('/sized/130000'));
    t.ok(server.seen.length < count, `${server.seen.length} requests were served`);
    client.socket.resume();
    await untilTrue(() => client.received.length > count * 130_000);
    await client.settle();
    const bodies = client.received.split(/HTTP\/1\.1 200 .*?\r\n\r\n/s).slice(1);
    t.equal(bodies.filter((body) => body === 'ab'.repeat(65_000)).length, count);
  });

  t.test(`${name}: a body that the route doesn't read stays with the client`, async (t) => {
    const server = await EchoServer.start(t, transport);
    const client = await server.connect(t);
    client.socket.write(post('/late', 'a'.repeat(3e7)));
    for (let i = 0; i < 100; i++) await settle();
    t.ok(client.socket.writableLength > 0);
    server.release();
    await untilTrue(() => client.received.includes('30000000]'));
  });

  t.test(`${name}: a graceful stop finishes the requests in flight`, async (t) => {
    const server = await EchoServer.start(t, transport);
    const [idle, late] = [await server.connect(t), await server.connect(t)];
    const [waiting, sending] = [await server.connect(t), await server.connect(t)];
    for (const client of [idle, late]) await client.send(post('/echo'));
    await waiting.send(post('/wait'));
    await sending.send(post('/echo').slice(0, -1));
    const stopped = server.http.finishRequests(Number.POSITIVE_INFINITY);
    await late.send(post('/echo'));
    await sending.send('o');
    server.release();
    await stopped;
    const clients = [idle, late, waiting, sending];
    await untilTrue(() => clients.every(({ hasEnded }) => hasEnded));
    t.strictSame(clients.map(responseCount), [1, 2, 1, 1]);
    t.match(late.received, /^connection: close/m);
  });

  t.test(`${name}: a graceful stop waits for a client that is slow to read`, async (t) => {
    const server = await EchoServer.start(t, transport);
    const client = await server.connect(t);
    client.socket.pause();
    await client.send(post('/sized/30000000'));
    const stopped = server.http.finishRequests(Number.POSITIVE_INFINITY);
    t.equal(await Promise.race([stopped, settle().then(() => 'waiting')]), 'waiting');
    client.socket.resume();
    await stopped;
    await untilTrue(() => client.hasEnded);
    t.equal(responseCount(client), server.seen.length);
  });
}
