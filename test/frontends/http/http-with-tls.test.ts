// Plan: long, both-nodes

import { once } from 'node:events';
import { Agent } from 'node:https';
import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import { connect as connectSecurely, type SecureVersion } from 'node:tls';
import t from 'tap';
import { TestAuthority } from '../../support/certificates.ts';
import { daemonFor, errorLines, temporaryDirectory } from '../../support/daemon.ts';
import { freePort } from '../../support/ports.ts';
import { suspend } from '../../support/suspend.ts';
import { ask, HranaSocket } from '../../support/web-client.ts';
import { handshake, request } from '../../support/wire.ts';

t.setTimeout(300_000);

const authority = await TestAuthority.create(await temporaryDirectory(t));
const { flags, texts } = await authority.issue('server', true);
const http = `127.0.0.1:${await freePort()}`;
const server = await daemonFor(t, [...flags, '--http', http]);

t.test('a connection keeps its client certificate as it moves between the paths', async (t) => {
  for (const address of [server.address, http]) {
    for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
      const agent = new Agent({ ...texts, maxVersion, keepAlive: true, maxSockets: 1 });
      t.teardown(() => agent.destroy());
      const sockets = new Set();
      agent.on('free', (socket) => sockets.add(socket));
      const url = `https://${address}/app`;
      for (const length of [1, 3_000_000, 2, 100_000, 3]) {
        const text = 'a'.repeat(length);
        const { body } = await ask(url, { agent, body: { sql: 'SELECT ? v', args: [text] } });
        t.ok(JSON.parse(body)[0]?.v === text, `${length} bytes`);
      }
      t.match(await ask(`https://${address}/api/status`, { agent }), { status: 200 });
      t.match(await ask(url, { agent, body: 'SELECT 1' }), { status: 200 });
      t.equal(sockets.size, 1);
    }
  }
  t.strictSame(errorLines(server), []);
});

t.test('with TLS, the port of --http needs a credential in plain HTTP, too', async (t) => {
  const body = 'CREATE TABLE t (v)';
  t.match(await ask(`https://${http}/app`, { ...texts, body }), { status: 200 });
  const headers = { 'dqlited-client': 'certificate:server' };
  const refused = ['POST app', 'GET app/dump', 'GET api/status', 'DELETE v1/namespaces/app'];
  for (const [method, path] of refused.map((line) => line.split(' '))) {
    t.match(await ask(`http://${http}/${path}`, { method, headers }), { status: 401 }, path);
  }
  const socket = await HranaSocket.open(`ws://${http}/app`);
  t.match(await socket.hello(), { code: 'CERTIFICATE_NEEDED' });
  for (const path of ['livez', 'readyz', 'metrics', 'health', 'version']) {
    t.match(await ask(`http://${http}/${path}`), { status: 200 }, path);
  }
});

/** Sends the end of the handshake, a request and a half-close all at once. Returns the response. */
async function halfClosing(
  processId: number,
  port: number,
  version: SecureVersion | 'plain',
  bytes: Buffer | string,
) {
  const tcp = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
  const endWith = (last: Buffer | string) => {
    // Writing and closing are two system calls. Suspend the server, so that it cannot see a gap
    // between them and conclude that the client has given up.
    suspend(processId);
    tcp.end(last, () => process.kill(processId, 'SIGCONT'));
  };
  let client: Duplex = tcp;
  if (version === 'plain') endWith(bytes);
  else {
    const held: Buffer[] = [];
    let hasBegun = false;
    const socket = new Duplex({
      read() {},
      write(record: Buffer, _, done) {
        held.push(record);
        done();
        setImmediate(() => hasBegun || tcp.write(Buffer.concat(held.splice(0))));
      },
      final(done) {
        endWith(Buffer.concat(held.splice(0)));
        done();
      },
    });
    tcp.on('data', (record) => socket.push(record)).on('end', () => socket.push(null));
    client = connectSecurely({ ...texts, socket, maxVersion: version }, () => {
      hasBegun = true;
      client.end(bytes);
    });
  }
  let response = '';
  client.on('data', (piece) => {
    response += piece;
  });
  await once(client, 'end');
  return response;
}

t.test(
  'a client that half-closes right after its request is answered, with or without TLS',
  async (t) => {
    const http = await freePort();
    const server = await daemonFor(t, [
      ...flags,
      '--tls',
      'optional',
      '--http',
      `127.0.0.1:${http}`,
    ]);
    await ask(`http://${server.address}/app`, { body: 'CREATE TABLE t (v)' });
    const post = (sql: string) =>
      `POST /app HTTP/1.1\r\nhost: a\r\ncontent-length: ${sql.length}\r\n\r\n${sql}`;
    const select = "SELECT 'the answer'";
    const cases: [number, Buffer | string, string][] = [
      [server.port, Buffer.concat([handshake, request.leader()]), server.address],
      [server.port, post(select), 'the answer'],
      [http, post(select), 'the answer'],
      [http, post('SELECT 1') + post(select), 'the answer'],
    ];
    for (const version of ['plain', 'TLSv1.2', 'TLSv1.3'] as const) {
      for (const [port, bytes, wanted] of cases) {
        const responses: string[] = [];
        for (let i = 0; i < 5; i++) {
          responses.push(await halfClosing(server.processId, port, version, bytes));
        }
        t.match(responses, Array(5).fill(wanted), version);
      }
    }
    t.strictSame(errorLines(server), []);
  },
);
