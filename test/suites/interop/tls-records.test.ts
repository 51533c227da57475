// Plan: long, downloads

import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { dirname, join } from 'node:path';
import t from 'tap';
import { TestAuthority } from '../../support/certificates.ts';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import { until } from '../../support/until.ts';
import { handshake, request, WireConnection } from '../../support/wire.ts';

/**
 * Tests that clients that use other TLS libraries receive the same bytes as a plain-text client.
 */

t.setTimeout(300_000);

const authority = await TestAuthority.create(await temporaryDirectory(t));
const server = await authority.issue('server', true);
const { files } = await authority.issue('shop', false);
const daemon = await daemonFor(t, [...server.flags, '--tls', 'optional']);

const opening = Buffer.concat([handshake, request.open('app')]);

function missing(command: string, ...args: string[]): string | false {
  return spawnSync(command, args).status !== 0 && `${command} is not installed`;
}

/**
 * Sends `opening` and then the queries over a connection without TLS, and returns the responses.
 * The result of each query must fit in one message, because only one message is read per request.
 */
async function plainResponses(queries: readonly Buffer[]): Promise<Buffer> {
  const connection = await WireConnection.connect(daemon.port);
  connection.send(Buffer.concat([opening, ...queries]));
  const responses: Buffer[] = [];
  while (responses.length <= queries.length) {
    const received = await connection.receive(60_000);
    if (received.kind !== 'message') throw new Error(`the server is ${received.kind}`);
    responses.push(received.bytes);
  }
  connection.destroy();
  return Buffer.concat(responses);
}

const noPython = { skip: missing('python3', '-c', 'import ssl') };
t.test('a slow reader in Python gets all responses, and close_notify', noPython, async (t) => {
  const queries = Array.from({ length: 4000 }, (_, i) =>
    request.querySql('SELECT ?, hex(zeroblob(1500))', [i]),
  );
  const expected = await plainResponses(queries);
  t.ok(expected.length > 12_000_000, 'more than the buffers of the kernel hold');
  const program = join(import.meta.dirname, 'python/slow-tls-reader.py');
  const input = Buffer.concat([opening, ...queries]);
  for (const version of ['TLSv1_2', 'TLSv1_3']) {
    const args = [program, daemon.address, dirname(files.cert), version, String(expected.length)];
    const responses = execFileSync('python3', args, {
      input,
      maxBuffer: 2 ** 26,
      timeout: 120_000,
    });
    t.ok(responses.equals(expected), version);
  }
});

const noOpenSsl = { skip: missing('openssl', 'version') };
t.test('the client of OpenSSL changes its keys between requests', noOpenSsl, async (t) => {
  const credentials = ['-cert', files.cert, '-key', files.key, '-CAfile', files.ca];
  const args = ['s_client', '-brief', '-tls1_3', '-connect', daemon.address, ...credentials];
  const client = spawn('openssl', args);
  t.teardown(() => client.kill());
  let responses = Buffer.alloc(0);
  let said = '';
  client.stdout.on('data', (bytes: Buffer) => {
    responses = Buffer.concat([responses, bytes]);
  });
  client.stderr.on('data', (bytes: Buffer) => {
    said += bytes.toString();
  });
  const queries: Buffer[] = [];
  async function sendAndCompare(bytes: Buffer): Promise<void> {
    const expected = await plainResponses(queries);
    client.stdin.write(bytes);
    await until(
      () => responses.length >= expected.length,
      () => said,
    );
    t.same(responses, expected);
  }

  await sendAndCompare(opening);
  // These are `openssl s_client` commands for a TLS key update: `k` makes the client update its own
  // key, and `K` also asks the server to update its key.
  for (const [i, command] of ['k', 'K', 'K'].entries()) {
    client.stdin.write(`${command}\n`);
    await until(
      () => said.split('KEYUPDATE').length > i + 1,
      () => said,
    );
    queries.push(request.querySql('SELECT ?', [i]));
    await sendAndCompare(queries[i]);
  }
  client.stdin.end();
  t.strictSame(await once(client, 'exit'), [0, null]);
});
