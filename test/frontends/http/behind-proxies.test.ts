// Plan: long, both-nodes

import { writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import t from 'tap';
import { nullLogger } from '../../../src/base/logger.ts';
import { originOf } from '../../../src/frontends/dqlite/client-origin.ts';
import { HttpLogin } from '../../../src/frontends/http/login.ts';
import { TrustedProxies } from '../../../src/frontends/http/proxies.ts';
import { ClientAccess } from '../../../src/security/access/client-access.ts';
import { hashPassword } from '../../../src/security/access/password-hash.ts';
import { loadConfig } from '../../../src/settings/config.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import { ask, HranaSocket } from '../../support/web-client.ts';

const directory = await temporaryDirectory(t);
const file = join(directory, 'access.yaml');
const password = hashPassword('let me do', { cost: 5, blockSize: 8, parallelism: 1 });
writeFileSync(file, `nobody: admin\nboss: { role: admin, password: "${password}" }`);
const auth = 'boss:let me do';
const page = 'https://app.example.com';
const server = await daemonFor(t, [
  ...['--access', file, '--trusted-proxy', '127.0.0.2,10.1.0.0/16', '--max-wrong-passwords', '1'],
  ...[
    '--http-host',
    'DB.example.com,dqlited.prod.svc,*.tenants.example.com',
    '--http-origin',
    `${page}:443/`,
  ],
]);
const url = `http://${server.address}/app`;
const select = (options: object) => ask(url, { body: 'SELECT 1', ...options });

t.test('listed host names are answered', async (t) => {
  const hosts = {
    'db.example.com:443': 200,
    'dqlited.prod.svc': 200,
    'a.tenants.example.com': 200,
    'atenants.example.com': 421,
    'a.db.example.com': 421,
  };
  for (const [host, status] of Object.entries(hosts))
    t.match(await select({ headers: { host } }), { status }, host);
  await t.rejects(HranaSocket.open(url, { headers: { host: 'other.example.com' } }), /421/);
});

t.test('listed web pages may use HTTP and WebSockets, and others may not', async (t) => {
  const preflight = (origin: string) =>
    ask(`${url}/v2/pipeline`, {
      method: 'OPTIONS',
      headers: { origin, 'access-control-request-headers': 'authorization' },
    });
  const allowed = { 'access-control-allow-origin': page };
  t.match(await preflight(page), {
    status: 204,
    headers: { ...allowed, 'access-control-allow-headers': 'authorization' },
  });
  t.match(await select({ headers: { origin: page } }), { status: 200, headers: allowed });
  t.match(await select({ headers: { origin: page }, body: 'SELEKT' }), {
    status: 400,
    headers: allowed,
  });
  (await HranaSocket.open(url, { origin: page })).socket.close();
  for (const origin of ['http://app.example.com', `${page}.example.net`, 'null']) {
    t.match(await preflight(origin), { status: 403 });
    t.match(await select({ headers: { origin } }), { status: 403 });
    await t.rejects(HranaSocket.open(url, { origin }), /403/);
  }
});

t.test('the clients of a proxy log in, and are locked out by their own addresses', async (t) => {
  const from = (hops: string, login?: string) =>
    select({ localAddress: '127.0.0.2', headers: { 'x-forwarded-for': hops }, auth: login });
  t.match(await select({}), { status: 200 }, 'this machine has rights');
  t.match(await select({ localAddress: '127.0.0.2' }), { status: 401 });
  t.match(await from('127.0.0.1'), { status: 401 });
  const socket = await HranaSocket.open(url, { localAddress: '127.0.0.2' });
  t.match(await socket.hello(), { code: 'LOGIN_NEEDED' });
  t.match(await from('192.0.2.1, 192.0.2.2, 10.1.2.3', auth), { status: 200 });
  await select({ headers: { 'x-forwarded-for': '192.0.2.9' }, auth });
  const guess = (i: number) => from(`192.0.2.${i}, 192.0.2.77`, 'boss:wrong');
  await until(
    async () => (await Promise.all([1, 2, 3].map(guess))).some(({ status }) => status === 429),
    () => server.log(),
  );
  t.match(await from('192.0.2.77', auth), { status: 429 });
  t.match(await from('192.0.2.78', auth), { status: 200 });
  t.match(
    server.log(),
    /"audit":"connected","name":"boss","proof":"password","client":"192.0.2.2"/,
  );
  t.match(server.log(), /"audit":"locked out","client":"192.0.2.77"/);
  t.notMatch(server.log(), /192\.0\.2\.[19]"/);
  const create = { method: 'POST', localAddress: '127.0.0.2', auth };
  t.match(await ask(`http://${server.address}/v1/namespaces/new/create`, create), { status: 200 });
});

t.test(
  'other machines need TLS or a trusted proxy, and never have the rights of this one',
  async (t) => {
    const access = await ClientAccess.open({ access: file, maxWrongPasswords: 10 }, nullLogger);
    t.teardown(() => access.close());
    const login = new HttpLogin(access, new TrustedProxies(['10.1.0.0/16']));
    const senderAt = (remoteAddress: string, encrypted: boolean, hops = '') => {
      const socket = { remoteAddress, remotePort: 1, encrypted } as unknown as Socket;
      const request = {
        // After a reset, a socket cannot look up its remote address.
        socket: { encrypted },
        headers: { 'x-forwarded-for': hops },
      } as unknown as IncomingMessage;
      return login.senderOf(request, originOf(socket));
    };
    t.throws(() => senderAt('10.2.0.1', false), { code: 'TLS_NEEDED' });
    for (const sender of [senderAt('10.2.0.1', true), senderAt('::ffff:10.1.0.1', false)]) {
      await t.rejects(login.identify(sender), { status: 401 });
      t.match(await login.identify(sender, auth), { name: 'boss' });
    }
    const forwarded = ['192.0.2.1:80', '[2001:db8::1]:80', '192.0.2.1, unknown'];
    t.strictSame(
      forwarded.map((hops) => senderAt('10.1.0.1', false, hops).forwardedFor),
      ['192.0.2.1', '2001:db8::1', undefined],
    );
  },
);

t.test('--http has a certificate of its own, which is read again when it is renewed', async (t) => {
  const cluster = await (await TestAuthority.create(join(directory, 'own'))).issue('server', true);
  const issue = async () =>
    (await TestAuthority.create(join(directory, 'public'))).issue('web', true);
  const first = await issue();
  const port = await freePort();
  const { address } = await daemonFor(t, [
    ...[...cluster.flags, '--access', file, '--http', `127.0.0.1:${port}`],
    ...['--http-tls-cert', first.files.cert, '--http-tls-key', first.files.key],
  ]);
  const works = (at: string, { texts: { ca } }: typeof first) =>
    ask(`https://${at}/app`, { ca, auth, body: 'SELECT 1' }).then(
      ({ status }) => status === 200,
      () => false,
    );
  const web = `127.0.0.1:${port}`;
  t.strictSame(
    [await works(web, first), await works(web, cluster), await works(address, cluster)],
    [true, false, true],
  );
  const second = await issue();
  await until(() => works(web, second), 'the new certificate is used');
  t.notOk(await works(web, first));
});

t.test('settings that cannot work are refused', async (t) => {
  t.throws(() => loadConfig({ trustedProxy: '10.0.0.1' }, {}), /needs --access or --jwt-key-file/);
  t.throws(
    () => loadConfig({ trustedProxy: '10.0.0.0/33', access: file }, {}),
    /must be IP addresses/,
  );
  t.throws(() => loadConfig({ httpTlsCert: 'a' }, {}), /together/);
  t.throws(() => loadConfig({ httpTlsCert: 'a', httpTlsKey: 'b' }, {}), /address of --http/);
  t.throws(() => loadConfig({ httpOrigin: `${page}/path` }, {}), /must be origins/);
  t.throws(() => loadConfig({ httpHost: page }, {}), /must be host names/);
});
