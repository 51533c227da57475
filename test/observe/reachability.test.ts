// Plan: long

import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import t from 'tap';
import { connectTo } from '../../src/runtime/native/endpoints.ts';
import { Resolver } from '../../src/wire/dialing/resolver.ts';
import { Cluster, reportOf } from '../../src/wire/queries/cluster.ts';
import { contactFailureOf } from '../../src/wire/queries/contact-failure.ts';
import { dialWithResolver } from '../../src/wire/socket.ts';
import { dialWithTls } from '../../src/wire/tls.ts';
import { TestAuthority } from '../support/certificates.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { lastingPort } from '../support/ports.ts';
import { until } from '../support/until.ts';

t.test('a follower that hears the leader but cannot connect to it is not ready', async (t) => {
  const [port, innerPort] = [await lastingPort(), await lastingPort()];
  const flags = ['--listen', `127.0.0.1:${innerPort}`, '--no-role-management'];
  const directory = await temporaryDirectory(t);
  const leader = await startDaemon({ directory, port, flags });
  const firewall = createServer((outer) => {
    const inner = connect(innerPort, '127.0.0.1');
    for (const socket of [inner, outer]) socket.unref().on('error', () => {});
    outer.pipe(inner).pipe(outer);
  }).unref();
  t.teardown(() => leader.kill());
  await once(firewall.listen(port, '127.0.0.1'), 'listening');
  const follower = await daemonFor(t, ['--id', '2', '--join', leader.address]);
  await new Cluster([leader.address]).assign(2n, 'voter');
  const get = async (path) => (await fetch(`http://${follower.address}${path}`)).text();
  const untilReadiness = (pattern) =>
    until(
      async () => pattern.test(await get('/readyz')),
      () => `/readyz says ${pattern}`,
    );
  await untilReadiness(/^ready/);

  firewall.close();
  await untilReadiness(/leader ok.*forwarding failed.*connection refused\nnot ready/s);
  t.equal(await get('/livez'), 'ok\n');
  t.match(
    (await dqlited(['status', '--data-dir', directory])).out,
    `${follower.address} cannot reach ${leader.address}: the connection failed`,
  );
  firewall.listen(port, '127.0.0.1');
  await untilReadiness(/^ready/);
});

t.test('status names the step at which a member cannot be reached', async (t) => {
  const ours = await TestAuthority.create(await temporaryDirectory(t));
  const theirs = await TestAuthority.create(await temporaryDirectory(t));
  const own = await ours.issue('own', true);
  const foreign = await theirs.issue('foreign', true, [ours]);
  const expired = await ours.issue('expired', true, [ours], 0.5);
  const { now } = Date;
  Date.now = () => now() + 3 * 86_400_000;
  const future = await ours.issue('future', true);
  Date.now = now;
  const directory = await temporaryDirectory(t);
  const server = await startDaemon({ directory, flags: [...own.flags, '--no-role-management'] });
  t.teardown(() => server.kill());
  const cluster = new Cluster([server.address], dialWithTls(connectTo, own.texts));
  const lines = [];
  for (const [certificate, text] of [
    [undefined, 'the connection failed: connection refused'],
    [foreign, 'the certificate check failed: .* does not trust'],
    [expired, 'a clock is outside .* has expired'],
    [future, 'a clock is outside .* not valid yet'],
    [own, 'the connection opened, but the request failed'],
  ]) {
    const port = await lastingPort();
    if (certificate !== undefined) {
      const silent = createTlsServer(certificate.texts, (one) =>
        one.resume().on('error', () => {}),
      );
      await once(silent.unref().listen(port, '127.0.0.1'), 'listening');
    }
    await cluster.add(BigInt(port), `127.0.0.1:${port}`);
    lines.push(new RegExp(`^no answer from 127.0.0.1:${port}: ${text}`, 'm'));
  }
  const { out } = await dqlited(['status', '--data-dir', directory]);
  for (const line of [...lines, /^next: .* correct the clocks/m]) t.match(out, line);

  for (const [{ texts }, step] of [
    [foreign, 'certificate'],
    [expired, 'clock'],
    [future, 'clock'],
  ]) {
    const asked = reportOf(server.address, undefined, undefined, dialWithTls(connectTo, texts));
    t.match(await asked.catch(contactFailureOf), { step }, "the other side's refusal");
  }
});

t.test('a failing or silent name server is a failure of the lookup', async (t) => {
  const notFound = Object.assign(new Error('not found'), { code: 'ENOTFOUND' });
  for (const lookup of [() => Promise.reject(notFound), () => new Promise(() => {})]) {
    const dial = dialWithResolver(new Resolver(lookup));
    const timeout = new AbortController();
    setTimeout(() => timeout.abort(new DOMException('', 'TimeoutError')), 50);
    const asked = reportOf('member.invalid:9001', undefined, timeout.signal, dial);
    t.match(await asked.catch(contactFailureOf), { step: 'lookup' });
  }
});
