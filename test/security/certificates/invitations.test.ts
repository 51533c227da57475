// Plan: both-nodes

import { X509Certificate } from 'node:crypto';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:tls';
import t, { type Test } from 'tap';
import { nullLogger } from '../../../src/base/logger.ts';
import { originOf } from '../../../src/frontends/dqlite/client-origin.ts';
import { enrollmentRoute } from '../../../src/frontends/http/enrollment-route.ts';
import { HttpServer } from '../../../src/frontends/http/http-server.ts';
import { HttpLogin } from '../../../src/frontends/http/login.ts';
import { ClientMemory } from '../../../src/gateway/sessions/client-memory.ts';
import { ClientAccess } from '../../../src/security/access/client-access.ts';
import { acceptInvitation } from '../../../src/security/certificates/accept-invitation.ts';
import {
  type Credentials,
  createAuthority,
  createKey,
  publicKeyOf,
  signCertificate,
} from '../../../src/security/certificates/authority.ts';
import { clientNamed, type Holder, serverOn } from '../../../src/security/certificates/holder.ts';
import { Invitations } from '../../../src/security/certificates/invitations.ts';
import {
  formatToken,
  type JoinToken,
  parseToken,
} from '../../../src/security/certificates/token.ts';
import { VirtualClock } from '../../suites/sim/virtual-clock.ts';

const hourMs = 3_600_000;

const authority = await createAuthority();
const fingerprint = Buffer.from(
  new X509Certificate(authority.certificate).fingerprint256.replaceAll(':', ''),
  'hex',
);

async function credentialsFor(holder: Holder, signer = authority): Promise<Credentials> {
  const key = createKey();
  return { key, certificate: await signCertificate(signer, holder, publicKeyOf(key)) };
}

/** Starts a server that accepts invitation tokens, and uses `credentials` for TLS. */
async function inviting(t: Test, credentials?: Credentials) {
  const clock = new VirtualClock();
  const invitations = new Invitations(clock);
  const access = await ClientAccess.open({ access: undefined, maxWrongPasswords: 10 }, nullLogger);
  const http = new HttpServer({
    routes: [enrollmentRoute(invitations, access.audit)],
    login: new HttpLogin(access),
    limits: { maxStalledQueryMs: 0 },
    maxBodyBytes: 10_000,
    memory: new ClientMemory(100_000, clock, [], () => {}),
    upgrades: [],
    site: { hosts: [], origins: [] },
    logger: nullLogger,
  });
  const { certificate, key } = credentials ?? (await credentialsFor(serverOn(['127.0.0.1'])));
  const received: Buffer[] = [];
  const door = createServer({ cert: certificate, key }, (socket) => {
    socket.on('data', (bytes) => received.push(bytes));
    http.accept(socket, originOf(socket));
  });
  door.on('tlsClientError', () => {});
  await new Promise<void>((resolve) => door.listen(0, '127.0.0.1', resolve));
  t.teardown(async () => {
    door.close();
    await http.finishRequests(0);
  });
  const address = `127.0.0.1:${(door.address() as AddressInfo).port}`;
  const invite = (hosts?: readonly string[]): JoinToken => {
    const invitation = invitations.invite({ authority, hosts });
    if ('refused' in invitation) throw new Error(invitation.refused);
    return { ...invitation, address, authority: fingerprint };
  };
  return { clock, invite, received: () => Buffer.concat(received).toString() };
}

t.test('a new server gets a certificate for its own key and hosts', async (t) => {
  const { invite } = await inviting(t);
  const key = createKey();

  const admission = await acceptInvitation(invite(), publicKeyOf(key), ['10.0.0.2', 'db2']);

  const certificate = new X509Certificate(admission.certificate);
  t.ok(certificate.verify(new X509Certificate(authority.certificate).publicKey));
  t.equal(publicKeyOf(admission.certificate), publicKeyOf(key));
  t.equal(certificate.checkIP('10.0.0.2'), '10.0.0.2');
  t.equal(certificate.checkHost('db2'), 'db2');
  t.equal(admission.authority, authority.certificate);
});

t.test('a token is good once, but the same server may ask again', async (t) => {
  const { invite } = await inviting(t);
  const token = invite();
  const key = publicKeyOf(createKey());

  const first = await acceptInvitation(token, key, ['db2']);

  t.same(await acceptInvitation(token, key, ['db2']), first);
  await t.rejects(acceptInvitation(token, publicKeyOf(createKey()), ['db3']), {
    message: /the token has already been used, and is valid only once; make a new one/,
  });
});

t.test('a token is good for an hour', async (t) => {
  const { clock, invite } = await inviting(t);
  const [early, late] = [invite(), invite()];

  clock.runNext(hourMs - 1);
  await acceptInvitation(early, publicKeyOf(createKey()), ['db2']);
  clock.runNext(hourMs);
  clock.runNext(hourMs);

  await t.rejects(acceptInvitation(late, publicKeyOf(createKey()), ['db3']), {
    message: /the token has expired: it was valid for an hour/,
  });
});

t.test('a token for one host is good for no other', async (t) => {
  const { invite } = await inviting(t);
  const token = invite(['db2']);
  const key = publicKeyOf(createKey());

  await t.rejects(acceptInvitation(token, key, ['db3']), { message: /is for db2, not for db3/ });
  t.ok(await acceptInvitation(token, key, ['db2']));
});

t.test('five wrong secrets end a token', async (t) => {
  const { invite } = await inviting(t);
  const token = invite();
  const key = publicKeyOf(createKey());

  for (let i = 0; i < 5; i += 1) {
    const guess = { ...token, secret: Buffer.alloc(16, i) };
    await t.rejects(acceptInvitation(guess, key, ['db2']), { message: /has a wrong secret/ });
  }

  await t.rejects(acceptInvitation(token, key, ['db2']), { message: /too many wrong guesses/ });
});

t.test('a changed or incomplete token is recognised', (t) => {
  const [id, secret] = [Buffer.alloc(8, 1), Buffer.alloc(16, 2)];
  const token = { address: 'db1.example.com:9001', authority: fingerprint, id, secret };
  const text = formatToken(token);

  t.match(text, /^dqlited-join:[\w-]+$/);
  t.same(parseToken(text), token);
  for (let i = 0; i < text.length; i += 1) {
    const changed = text.slice(0, i) + (text[i] === 'A' ? 'Q' : 'A') + text.slice(i + 1);
    t.equal(parseToken(changed), undefined, changed);
    t.equal(parseToken(text.slice(0, i)), undefined);
  }
  t.end();
});

t.test('the secret is not sent to anybody who only pretends to be the server', async (t) => {
  const strangers = await createAuthority();
  const server = serverOn(['127.0.0.1']);
  const forger = { certificate: authority.certificate, key: strangers.key };
  const pretenders = {
    'with a CA of his own': await credentialsFor(server, strangers),
    'with a forged signature of the CA': await credentialsFor(server, forger),
    'who is a client of the cluster': await credentialsFor(clientNamed('shop')),
  };
  for (const [name, credentials] of Object.entries(pretenders)) {
    const { invite, received } = await inviting(t, credentials);

    await t.rejects(acceptInvitation(invite(), publicKeyOf(createKey()), ['db2']), name);

    t.equal(received(), '', name);
  }
});
