// Plan: both-nodes

import { get, type IncomingMessage } from 'node:http';
import { get as getSecurely } from 'node:https';
import { networkInterfaces } from 'node:os';
import t from 'tap';
import { Router } from '../../../src/frontends/http/route.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import { freePort } from '../../support/server-process.ts';

/** Like `fetch`, but can also set the headers that `fetch` reserves for the browser. */
async function ask(url: string, headers: Record<string, string> = {}) {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get(url, { headers }, resolve).once('error', reject);
  });
  const text = (await response.toArray()).join('');
  return { status: response.statusCode, body: JSON.parse(text), headers: response.headers };
}

t.test('a listener for HTTP alone tells the state of the server', async (t) => {
  const port = await freePort();
  const daemon = await daemonFor(t, ['--http', `127.0.0.1:${port}`]);
  const url = `http://127.0.0.1:${port}`;
  const status = await ask(`${url}/api/status`);
  t.match(status, { status: 200, body: { address: daemon.address, ready: true, id: 1 } });
  t.match(status.headers['content-security-policy'], "default-src 'none'");
  t.match(await ask(`${url}/api/nothing`), { status: 404, body: { code: 'NOT_FOUND' } });
  const posted = await fetch(`${url}/api/status`, { method: 'POST', body: 'x' });
  t.equal(posted.status, 405);

  t.test('but takes no requests from foreign web pages', async (t) => {
    const refused = { status: 403, body: { code: 'FOREIGN_PAGE' } };
    const page = `${url}/api/status`;
    t.match(await ask(page, { origin: 'https://example.com' }), refused);
    t.match(await ask(page, { origin: 'http://127.0.0.1:3000' }), refused);
    t.match(await ask(page, { origin: 'null' }), refused);
    t.match(
      await ask(page, { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'no-cors' }),
      refused,
    );
    const rebound = await ask(page, {
      host: `example.com:${port}`,
      origin: `http://example.com:${port}`,
    });
    t.match(rebound, { status: 421, body: { code: 'UNKNOWN_HOST' } });
    t.match(await ask(page, { host: `example.com:${port}` }), { status: 421 });
    // These requests must be allowed: those from the server's own pages, links that a user follows,
    // and host names that exist only on the local network.
    t.match(await ask(page, { origin: url }), { status: 200 });
    const link = { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'navigate' };
    t.match(await ask(page, { ...link, 'sec-fetch-dest': 'document' }), { status: 200 });
    t.match(await ask(page, { ...link, 'sec-fetch-dest': 'iframe' }), refused);
    for (const host of ['localhost', '[::1]:9001', 'db1', 'db1.internal:9001']) {
      t.match(await ask(page, { host }), { status: 200 });
    }
  });
});

const outside = Object.values(networkInterfaces())
  .flat()
  .find((address) => address?.internal === false && address.family === 'IPv4')?.address;

t.test(
  'without TLS other machines get no data',
  { skip: outside === undefined && 'this machine has only loopback addresses' },
  async (t) => {
    const port = await freePort();
    await daemonFor(t, ['--http', `0.0.0.0:${port}`]);
    const response = await ask(`http://${outside}:${port}/api/status`);
    t.match(response, { status: 403, body: { code: 'TLS_NEEDED' } });
    t.match(await ask(`http://127.0.0.1:${port}/api/status`), { status: 200 });
  },
);

t.test('with a certificate the listener for HTTP alone speaks HTTPS, too', async (t) => {
  const authority = await TestAuthority.create(await temporaryDirectory(t));
  const server = await authority.issue('server', true);
  const { ca, cert, key } = (await authority.issue('client', false)).texts;
  const port = await freePort();
  await daemonFor(t, ['--http', `127.0.0.1:${port}`, ...server.flags]);
  const statusWith = async (certificate: object): Promise<number | undefined> => {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const url = `https://127.0.0.1:${port}/api/status`;
      getSecurely(url, { ca, ...certificate }, resolve).once('error', reject);
    });
    response.resume();
    return response.statusCode;
  };
  t.equal(await statusWith({ cert, key }), 200);
  t.equal(await statusWith({}), 401, 'a client without a certificate');
  t.equal((await fetch(`http://127.0.0.1:${port}/livez`)).status, 200);
});

t.test('names in paths', (t) => {
  const handle = (): void => {};
  const router = new Router([
    { method: 'GET', path: '/api/members/:id', needs: 'admin', handle },
    { method: 'POST', path: '/:database/v2/pipeline', needs: 'login', handle },
    { method: 'POST', path: '/db/:database/v2/pipeline', needs: 'login', handle },
  ]);
  const post = (path: string) => router.find('POST', path);
  t.match(post('/app/v2/pipeline'), { names: { database: 'app' } });
  t.match(post('/a%2Fb/v2/pipeline/'), { names: { database: 'a/b' } });
  t.match(post('/%zz/v2/pipeline'), { names: { database: '%zz' } });
  t.strictSame(post('/api/v2/pipeline'), [], 'the name is taken');
  t.match(post('/db/api/v2/pipeline'), { names: { database: 'api' } });
  t.match(post('/app//v2/pipeline'), { names: { database: 'app' } });
  t.strictSame(post('/api/members/3'), ['GET']);
  t.match(router.find('HEAD', '/api/members/3'), { names: { id: '3' } });
  t.end();
});
