// Plan: long, both-nodes

import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { connect as connectWithTls } from 'node:tls';
import t, { type Test } from 'tap';
import { connect } from '../../../src/client/index.ts';
import { TestAuthority, type TestCertificate } from '../../support/certificates.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, daemonWith, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { replaceFile } from '../../support/replace-file.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { until, untilLogged } from '../../support/until.ts';

const directory = await temporaryDirectory(t);
const authority = await TestAuthority.create(join(directory, 'ours'));
const stranger = await TestAuthority.create(join(directory, 'theirs'));
const server = await authority.issue('server', true);
const client = await authority.issue('shop', false);

const expired = await authority.issue('old', false, [authority], 0);

const sharedData = await temporaryDirectory(t);
const shared = await daemonWith(t, { directory: sharedData, flags: server.flags });

/** Runs one query as a client with these certificates. */
async function ask({ address }: ServerProcess, tls?: TestCertificate['texts']): Promise<unknown> {
  const options = { servers: [address], database: 'app', timeoutMs: 20_000 };
  const database = await connect({ ...options, ...(tls === undefined ? {} : { tls }) });
  try {
    return await database.query('SELECT 40 + 2 AS x').all();
  } finally {
    database.close();
  }
}

async function refused(
  t: Test,
  daemon: ServerProcess,
  tls: TestCertificate['texts'] | undefined,
  message: RegExp,
  logged: RegExp,
): Promise<void> {
  await t.rejects(ask(daemon, tls), { message });
  await untilLogged(daemon, logged);
}

t.test('clients with a certificate of the CA are served, others are told why not', async (t) => {
  const daemon = shared;
  t.strictSame(await ask(daemon, client.texts), [{ x: 42 }]);
  const { ca } = client.texts;

  await t.test('in plain text', (t) =>
    refused(t, daemon, undefined, /takes only connections with TLS/, /only connections with TLS/),
  );
  await t.test('without a certificate', async (t) => {
    await t.rejects(ask(daemon, { ca } as TestCertificate['texts']), {
      message: /needs a certificate from its clients: this client has no certificate/,
    });
  });
  await t.test('with a certificate of another CA', async (t) => {
    const { cert, key } = (await stranger.issue('shop', false)).texts;
    await t.rejects(ask(daemon, { ca, cert, key }), {
      message: /a CA that this server does not trust/,
    });
  });
  await t.test('with an expired certificate', async (t) => {
    const { cert, key } = expired.texts;
    await t.rejects(ask(daemon, { ca, cert, key }), { message: /a certificate that has expired/ });
  });
  await t.test('that does not trust the server', async (t) => {
    const { cert, key } = client.texts;
    const tls = { cert, key, ca: stranger.authority.certificate };
    await t.rejects(ask(daemon, tls), { message: /a CA that this client does not trust/ });
  });
  t.strictSame(await ask(daemon, client.texts), [{ x: 42 }]);
});

t.test('a server without a certificate tells clients with TLS', async (t) => {
  const daemon = await daemonFor(t);
  await refused(t, daemon, client.texts, /the server does not speak TLS/, /has no certificate/);
});

t.test('files that do not fit are refused when the server starts', async (t) => {
  const { cert, key, ca } = server.files;
  const start = (...flags: string[]) => daemonFor(t, flags);
  await t.rejects(start(...client.flags), { message: /is a client certificate/ });
  await t.rejects(start(...expired.flags), { message: /expired on/ });
  await t.rejects(start('--tls-cert', cert, '--tls-key', client.files.key, '--tls-ca', ca), {
    message: /tls.key is not the key of the certificate/,
  });
  await t.rejects(start('--tls-cert', cert, '--tls-key', key), { message: /--tls-ca together/ });
  await t.rejects(start('--tls-cert', cert, '--tls-key', key, '--tls-ca', '/no/such'), {
    message: /TLS cannot use \/no\/such/,
  });
  const { files } = await stranger.issue('other', true);
  await t.rejects(start('--tls-cert', cert, '--tls-key', key, '--tls-ca', files.ca), {
    message: /not signed by any CA in/,
  });
});

t.test('commands use the certificates of the server on this machine', async (t) => {
  const environment = { DQLITED_DATA_DIR: sharedData };
  const { out, err } = await dqlited(['sql', 'app', 'SELECT 40 + 2'], environment);
  t.match(out, /42/, err);
  const status = await dqlited(['status', '--data-dir', sharedData]);
  t.match(status.out, /port +TLS; certificate "server", valid until 20/);
});

t.test('new certificates that cannot be used are reported, and the old ones stay', async (t) => {
  const own = await authority.issue('own', true);
  const daemon = await daemonFor(t, own.flags);
  const logged = (text: string) => untilLogged(daemon, text);
  const reload = () => process.kill(daemon.processId, 'SIGHUP');

  replaceFile(own.files.key, client.texts.key);
  reload();
  await logged('cannot load the new certificates: keeping the previous ones');
  await logged('tls.key is not the key of the certificate');
  t.strictSame(await ask(daemon, client.texts), [{ x: 42 }]);

  replaceFile(own.files.cert, client.texts.cert);
  reload();
  await logged('is a client certificate');
  t.strictSame(await ask(daemon, client.texts), [{ x: 42 }]);

  const renewed = await authority.issue('renewed', true);
  authority.write('own', renewed.texts.cert, renewed.texts.key);
  reload();
  await logged('"audit":"certificates changed","name":"renewed"');
  const changes = daemon.log().match(/"audit":"certificates changed"/g);
  t.equal(changes?.length, 1, 'only this reload took effect');
  t.strictSame(await ask(daemon, client.texts), [{ x: 42 }]);
});

t.test('a certificate that soon expires is reported', async (t) => {
  const directory = await temporaryDirectory(t);
  const { flags } = await authority.issue('short', true, [authority], 12);
  const daemon = await startDaemon({ directory, flags });
  t.teardown(() => daemon.kill());
  t.match(daemon.log(), /"name":"short".*the certificate expires in 10 days/);
  const status = await dqlited(['status', '--data-dir', directory]);
  t.match(status.out, /port +TLS; certificate "short", EXPIRES SOON: valid until/);

  const { texts } = await authority.issue('long', true);
  authority.write('short', texts.cert, texts.key);
  process.kill(daemon.processId, 'SIGHUP');
  await until(() => /"certificates changed","name":"long"/.test(daemon.log()), daemon.log);
  const later = await dqlited(['status', '--data-dir', directory]);
  t.match(later.out, /port +TLS; certificate "long"/);
});

/** Returns a TLS client's first message, which can be replayed at no cost. */
async function firstMessage(): Promise<Buffer> {
  const listener = createServer().listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const { port } = listener.address() as AddressInfo;
  const sender = connectWithTls({ host: '127.0.0.1', port }).on('error', () => {});
  const [accepted] = (await once(listener, 'connection')) as [Socket];
  const [first] = (await once(accepted, 'data')) as [Buffer];
  sender.destroy();
  listener.close();
  return first;
}

t.test('a thousand handshakes that never end do not disturb other clients', async (t) => {
  const daemon = await daemonFor(t, [...server.flags, '--max-handshakes', '5']);
  const first = await firstMessage();
  let responses = 0;
  const flood = Array.from({ length: 1000 }, () => {
    const options = { host: '127.0.0.1', port: daemon.port, localAddress: '127.0.0.2' };
    const socket = createConnection(options, () => socket.write(first));
    socket.once('data', () => responses++);
    return socket.on('error', () => {});
  });
  await until(() => responses > 0, 'an answer');
  for (let i = 0; i < 10; i++) t.strictSame(await ask(daemon, client.texts), [{ x: 42 }]);
  t.ok(responses < 500, `${responses} handshakes went first`);
  for (const socket of flood) socket.destroy();
});
