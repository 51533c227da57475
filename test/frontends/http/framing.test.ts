// Plan: long, both-nodes

/**
 * Sends the same bytes, in the same pieces, to the fast path and to plain `node:http`. The routes
 * must see the same requests, and the client must receive the same bytes.
 */
import t, { type Test } from 'tap';
import { type Random, seededRandom } from '../../../src/base/random.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { EchoServer, maxBodyBytes, post, type Transport } from './echo-server.ts';

const firstSeed = testSeed;
const seedCount = numberSetting('FRAMING_SEEDS', { short: 30, full: 30, nightly: 1000 });

t.setTimeout(300_000 + seedCount * 1000);

const start = 'POST /echo HTTP/1.1\r\nHost: h\r\n';
const chunked = `${start}Transfer-Encoding: chunked\r\n`;
const upgrade = 'GET /echo HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: ';
const headerLines = (count: number): string =>
  Array.from({ length: count }, (_, i) => `x-${i}: ${i}\r\n`).join('');

/** Requests after which the fast path can resume. */
const ordinary = {
  short: post('/echo'),
  empty: post('/echo', ''),
  'no length': `${start}\r\n`,
  GET: 'GET /echo?a=%20b HTTP/1.1\r\nHost: h\r\n\r\n',
  'GET with a body': 'GET /echo HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\nab',
  'a request as the body': post('/echo', post('/fail')),
  'blank lines around': `\r\n${post('/echo')}\r\n`,
  'odd header values': post('/echo', 'é', 'X-A: \t a\xe9 b \t\r\nx-empty:\r\n'),
  'listed origin': post('/echo', 'a', 'Origin: http://listed\r\n'),
  'medium body': post('/echo', 'm'.repeat(9000)),
  'long body': post('/echo', 'l'.repeat(40_000)),
  error: post('/fail'),
  'slow handler': post('/wait'),
  'late reader': post('/late'),
  'empty response': post('/sized/0'),
  'longest fast response': post('/sized/131072'),
  'long response': post('/sized/131073'),
  'streamed response': post('/stream/3'),
};

const unusual = {
  'another route': post('/other'),
  'unknown route': post('/nothing'),
  HEAD: 'HEAD /echo HTTP/1.1\r\nHost: h\r\n\r\n',
  PUT: post('/echo').replace('POST', 'PUT'),
  'absolute URL': post('http://h/echo'),
  chunked: `${chunked}\r\n2\r\nab\r\n3;x=y\r\ncde\r\n0\r\n\r\n`,
  trailers: `${chunked}\r\n1\r\na\r\n0\r\nx-sum: 1\r\n\r\n`,
  'bad chunk size': `${chunked}\r\nz\r\na\r\n0\r\n\r\n`,
  'chunk too long': `${chunked}\r\n1\r\nabc\r\n0\r\n\r\n`,
  'chunked, then a length': `${chunked}Content-Length: 5\r\n\r\n0\r\n\r\n`,
  'a length, then chunked': `${start}Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n`,
  'unknown coding': post('/echo', 'hello', 'Transfer-Encoding: gzip\r\n'),
  'empty coding': post('/echo', 'hello', 'Transfer-Encoding:\r\n'),
  'equal lengths': post('/echo', 'hello', 'Content-Length: 5\r\n'),
  'different lengths': post('/echo', 'hello', 'Content-Length: 3\r\n'),
  ...Object.fromEntries(
    ['+5', '-5', '05', '5 ', '5, 5', '0x5', '5.0', '', '9'.repeat(30), `${maxBodyBytes + 1}`].map(
      (length) => [`length "${length}"`, `${start}Content-Length: ${length}\r\n\r\nhello`],
    ),
  ),
  'space before the colon': `${start}Content-Length : 5\r\n\r\nhello`,
  'folded header': post('/echo', 'hello', 'x-a: b\r\n c\r\n'),
  'bare LF': post('/echo').replaceAll('\r', ''),
  'bare CR': post('/echo', 'hello', 'x-a: b\rx-c: d\r\n'),
  'NUL in a header': post('/echo', 'hello', 'x-a: b\0\r\n'),
  'Expect: 100-continue': post('/echo', 'hello', 'Expect: 100-continue\r\n'),
  'unknown Expect': post('/echo', 'hello', 'Expect: more\r\n'),
  'no Host': post('/echo').replace('Host: h\r\n', ''),
  'repeated headers': post('/echo', 'hello', 'Host: i\r\nx-a: 1\r\nX-A: 2\r\n'),
  'Set-Cookie': post('/echo', 'hello', 'Set-Cookie: a\r\n'),
  'names of Object': post('/echo', 'hello', '__proto__: a\r\nconstructor: b\r\n'),
  '40 headers': post('/echo', 'hello', headerLines(40)),
  'head too large': post('/echo', 'hello', `x-a: ${'a'.repeat(17_000)}\r\n`),
  'Connection: close': post('/echo', 'hello', 'Connection: close\r\n'),
  'HTTP/1.0': post('/echo').replace('1.1', '1.0'),
  'HTTP/1.0, kept alive': post('/echo', 'a', 'Connection: keep-alive\r\n').replace('1.1', '1.0'),
  'HTTP/2': 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n',
  'upgrade to HTTP/2': `${upgrade}h2c\r\n\r\n`,
  'upgrade to a WebSocket': `${upgrade}websocket\r\n\r\nfirst frame`,
  CONNECT: 'CONNECT h:1 HTTP/1.1\r\nHost: h\r\n\r\n',
  garbage: 'GARBAGE\0\r\n\r\n',
};

/** Lets the waiting handlers continue. */
const release = Symbol('release');
/** Runs the server's periodic check as if the client had paused for a second. */
const pause = Symbol('pause');
/** A string holds bytes to send. */
type Step = string | typeof release | typeof pause;

// The clock advances only in `pause` steps, so that no timeout depends on the machine's speed.
let nowMs = performance.now();
performance.now = () => nowMs;

function checkLater(server: EchoServer): void {
  nowMs += 1000;
  server.check();
}

/** Runs a script on a new connection, and returns everything that can be observed. */
async function observe(t: Test, server: EchoServer, steps: readonly Step[]) {
  const client = await server.connect(t);
  for (const step of [...steps, release, post('/echo', 'last'), release] as const) {
    if (step === release) server.release();
    if (step === pause) checkLater(server);
    await (typeof step === 'string' ? client.send(step) : client.settle());
  }
  const { hasEnded, received } = client;
  client.socket.destroy();
  await client.settle();
  server.release();
  await client.settle();
  const shown = received
    .replace(/^Date: \w{3}, \d\d \w{3} \d{4} [\d:]{8} GMT/gm, 'Date')
    .replace(/(..)\1{100,}/g, (run, pair) => `<${run.length} of ${pair}>`);
  return { hasEnded, received: shown, seen: server.seen.splice(0) };
}

/** Returns scripts that send a request in each state that a connection can be in. */
function scriptsFor(request: string): Record<string, readonly Step[]> {
  const bodyAt = request.indexOf('\r\n\r\n') + 4;
  const { short } = ordinary;
  return {
    first: [request],
    'after a fast request': [short, request],
    'after a relayed request': [ordinary['long response'], request],
    'during a fast request': [ordinary['slow handler'], request],
    'behind another request': [short + request],
    'before another request': [request + short],
    'with the end of a body': [short.slice(0, -2), short.slice(-2) + request],
    'head, then body': [short, request.slice(0, bodyAt), request.slice(bodyAt)],
    'head, pause, body': [request.slice(0, bodyAt), pause, request.slice(bodyAt), pause],
  };
}

function randomScript(random: Random): Step[] {
  const pick = (requests: object): string => {
    const all = Object.values(requests);
    return all[random.int(0, all.length - 1)];
  };
  const steps: Step[] = [];
  let rest = '';
  for (let count = random.int(2, 8); count > 0; count--) {
    rest += pick(random.int(0, 7) === 0 ? unusual : ordinary);
    // Mostly cut near the end, because a cut in a head ends the fast path.
    for (let cuts = random.int(-2, 2); cuts > 0; cuts--) {
      const at = random.int(random.int(0, 3) === 0 ? 0 : Math.max(0, rest.length - 6), rest.length);
      steps.push(rest.slice(0, at));
      rest = rest.slice(at);
      if (random.int(0, 3) === 0) steps.push(pause);
    }
    if (random.int(0, 3) === 0) continue;
    steps.push(rest);
    rest = '';
    if (random.int(0, 3) === 0) steps.push(pause);
    if (random.int(0, 1) === 0) steps.push(release);
  }
  return [...steps, rest];
}

const authority = await TestAuthority.create(await temporaryDirectory(t));
const { texts } = await authority.issue('server', true);
const transports: Record<string, Transport> = {
  'with the addon': { reader: 'addon' },
  'without the addon': { reader: 'no addon' },
  'through streams': { reader: 'stream' },
  'TLS 1.3': { reader: 'addon', tls: { ...texts, version: 'TLSv1.3' } },
  'TLS 1.2': { reader: 'addon', tls: { ...texts, version: 'TLSv1.2' } },
};

for (const [name, transport] of Object.entries(transports)) {
  t.test(`the fast path frames requests as node:http does: ${name}`, async (t) => {
    const fast = await EchoServer.start(t, transport);
    const reference = await EchoServer.start(t, { ...transport, reader: 'node' });
    const compare = async (name: string, steps: readonly Step[]): Promise<void> => {
      const found = await observe(t, fast, steps);
      const wanted = await observe(t, reference, steps);
      // A malformed request closes the connection, which may cancel those that arrived with it.
      if (wanted.hasEnded && found.seen.every((line) => wanted.seen.includes(line))) {
        wanted.seen = found.seen;
      }
      if (JSON.stringify(found) !== JSON.stringify(wanted)) t.strictSame(found, wanted, name);
    };
    // The parser doesn't depend on the transport, so the full table runs only once.
    if (name === 'with the addon') {
      for (const [kind, request] of Object.entries({ ...ordinary, ...unusual })) {
        for (const [when, steps] of Object.entries(scriptsFor(request))) {
          await compare(`${kind}, ${when}`, steps);
        }
      }
    }
    const { short } = ordinary;
    const { trailers, 'Expect: 100-continue': expects, 'different lengths': conflicts } = unusual;
    for (const request of [short, trailers, expects, conflicts]) {
      await compare(`one byte at a time: ${request}`, [...request]);
      await compare(`one byte at a time, pipelined: ${request}`, [post('/wait'), ...request]);
    }
    await compare('a body one byte at a time', [
      `${start}Content-Length: 12\r\n\r\n`,
      ...'a slow body.',
    ]);
    for (let seed = firstSeed; seed < firstSeed + seedCount; seed++) {
      await compare(`TEST_SEED=${seed}`, randomScript(seededRandom(seed)));
    }
    t.strictSame(fast.errors, []);
    t.ok(fast.wasFast.includes(true) && fast.wasFast.includes(false), 'both paths were taken');
    t.notOk(reference.wasFast.includes(true));
  });
}
