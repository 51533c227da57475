// Plan: long, both-nodes

import t, { type Test } from 'tap';
import { loadLlhttp } from '../../../src/frontends/http/fast-path/request-parser.ts';
import { headMs, keepAliveMs } from '../../../src/frontends/http/timeouts.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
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
  'with the addon': { reader: 'addon' },
  'without the addon': { reader: 'no addon' },
  'through streams': { reader: 'stream' },
  'TLS 1.3': { reader: 'addon', tls: { ...texts, version: 'TLSv1.3' } },
  'TLS 1.2': { reader: 'addon', tls: { ...texts, version: 'TLSv1.2' } },
};

const chunked = 'POST /echo HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n';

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

for (const [name, transport] of Object.entries(transports)) {
  t.test(
    `${name}: the fast path resumes after node:http has borrowed the connection`,
    async (t) => {
      const { server, advance } = await withClock(t, transport);
      const client = await server.connect(t);
      const isFast = async (): Promise<boolean | undefined> => {
        await client.send(post('/echo'));
        return server.wasFast.at(-1);
      };
      t.ok(await isFast());
      for (const request of [
        post('/stream/3'),
        post('/sized/200000'),
        post('/echo', 'a'.repeat(1e5)),
      ]) {
        await client.send(request);
        t.ok(await isFast(), request.slice(0, 20));
      }
      await client.send(post('/wait'));
      await advance(1000);
      await client.send(post('/echo'));
      server.release();
      await client.settle();
      t.notOk(server.wasFast.at(-1), 'a pipelined request');
      t.ok(await isFast());
      await client.send(post('/echo').slice(0, -5));
      await client.send('hello');
      t.ok(server.wasFast.at(-1), 'a body that follows its head');
      for (let i = 0; i < 4; i++) {
        await advance(keepAliveMs);
        t.ok(await isFast(), 'an active connection has no timeout');
      }
      await client.send(post('/other'));
      t.notOk(await isFast(), 'another route takes the socket for good');
      t.equal(responseCount(client), server.seen.length);
    },
  );

  t.test(`${name}: idle connections and incomplete requests time out`, async (t) => {
    const { server, advance } = await withClock(t, transport);
    const open = async (...pieces: string[]): Promise<RawClient> => {
      const client = await server.connect(t);
      for (const piece of pieces) await client.send(piece);
      return client;
    };
    const clients = {
      idle: await open(post('/echo')),
      relayed: await open(post('/sized/200000')),
      chunked: await open(post('/echo').slice(0, -1), `o${chunked}`),
      relayedHead: await open(post('/echo').slice(0, -1), 'oPOST /ec'),
      silent: await open(),
      head: await open('POST /ec'),
      body: await open(post('/echo').slice(0, -1)),
      waiting: await open(post('/wait')),
    };
    const ended = () => Object.entries(clients).flatMap(([name, c]) => (c.hasEnded ? [name] : []));
    await advance(1000);
    await advance(keepAliveMs - 1000);
    t.strictSame(ended(), []);
    await advance(3000);
    const idle = ['idle', 'relayed', 'chunked', 'relayedHead'];
    t.strictSame(ended(), idle);
    await advance(headMs - keepAliveMs);
    t.strictSame(ended(), [...idle, 'silent', 'head']);
    await advance(300_000);
    t.strictSame(ended(), [...idle, 'silent', 'head', 'body']);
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
    await client.send(post('/echo'));
    t.ok(server.wasFast.at(-1));
  });

  t.test(`${name}: a body that the route doesn't read stays with the client`, async (t) => {
    const server = await EchoServer.start(t, transport);
    const client = await server.connect(t);
    client.socket.write(post('/late', 'a'.repeat(3e7)));
    for (let i = 0; i < 100; i++) await settle();
    t.ok(client.socket.writableLength > 0);
    server.release();
    await untilTrue(() => client.received.includes('30000000,'));
    await client.send(post('/echo'));
    t.strictSame(server.wasFast, [false, true]);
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
    while (server.clients[0]?.isBusy === false) await client.send(post('/sized/130000'));
    t.notOk(server.wasFast.includes(false));
    const stopped = server.http.finishRequests(Number.POSITIVE_INFINITY);
    t.equal(await Promise.race([stopped, settle().then(() => 'waiting')]), 'waiting');
    client.socket.resume();
    await stopped;
    await untilTrue(() => client.hasEnded);
    t.equal(responseCount(client), server.seen.length);
  });
}

t.test("node:http serves every request if Node's parser behaves unexpectedly", async (t) => {
  const { prototype } = loadLlhttp() as unknown as {
    prototype: { execute(bytes: Buffer): unknown };
  };
  const { execute } = prototype;
  const changes: Record<string, (this: object, bytes: Buffer) => unknown> = {
    'it throws': () => {
      throw new TypeError('changed');
    },
    'it returns something else'(bytes) {
      return { count: execute.call(this, bytes) };
    },
    'node:http reports requests later'(bytes) {
      return 'onIncoming' in this ? bytes.length : execute.call(this, bytes);
    },
  };
  for (const [name, changed] of Object.entries(changes)) {
    prototype.execute = changed;
    const starting = EchoServer.start(t, { reader: 'addon' });
    prototype.execute = execute;
    const server = await starting;
    t.match(server.warnings, [/no fast path/], name);
    const client = await server.connect(t);
    for (const path of ['/echo', '/stream/3', '/echo']) await client.send(post(path));
    t.strictSame(server.wasFast, [false, false, false]);
    t.equal(responseCount(client), 3);
  }
});
