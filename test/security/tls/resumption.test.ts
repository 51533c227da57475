// Plan: both-nodes

import { connect, type TLSSocket } from 'node:tls';
import t, { type Test } from 'tap';
import { TlsAcceptor, type TlsClient } from '../../../src/security/tls/tls-acceptor.ts';
import { pair } from '../../runtime/sockets/socket-pair.ts';
import { type Issued, issue } from '../pki.ts';

const [root, otherRoot, unknownRoot] = await Promise.all(['a', 'b', 'c'].map((one) => issue(one)));
const own = await issue('server', { by: root });
const credentials = { cert: own.pem, key: own.key, ca: root.pem + otherRoot.pem };

// These certificates are all for the same intermediate CA, with the same name and key.
const long = await issue('intermediate', { by: root, isCa: true, days: 100 });
const reissue = (by: Issued, days: number) =>
  issue(long.name, { by, days, isCa: true, keys: long.keys });
const short = await reissue(root, 10);
const crossSigned = await reissue(otherRoot, 200);
const stray = await reissue(unknownRoot, 300);
const leaf = await issue('shop', { by: long });

/** Has the acceptor wait for a client. The returned function performs the client's handshake. */
async function accepting(t: Test, acceptor: TlsAcceptor) {
  const { accepted, client: socket } = await pair(t);
  const secured = new Promise<[TLSSocket, TlsClient]>((resolve, reject) => {
    acceptor.accept(accepted, (...both) => resolve(both), reject);
  });
  return async (chain: Issued[], session?: Buffer) => {
    const cert = [leaf, ...chain].map(({ pem }) => pem).join('');
    const client = connect({
      socket,
      session,
      cert,
      key: leaf.key,
      ca: root.pem,
      servername: 'dqlited',
    });
    client.on('error', () => {}).resume();
    t.teardown(() => accepted.destroy());
    const issued = new Promise<Buffer>((resolve) => client.once('session', resolve));
    const [secure, { certificate }] = await secured;
    const ticket = secure.isSessionReused() ? session : await issued;
    const days = Math.round((Number(certificate?.validUntil) - Date.now()) / 86_400_000);
    return { ticket, secure, days, isResumed: secure.isSessionReused() };
  };
}

const visit = async (t: Test, acceptor: TlsAcceptor, chain: Issued[], session?: Buffer) =>
  (await accepting(t, acceptor))(chain, session);

t.test('a session lasts as long as its own chain, whatever others have shown', async (t) => {
  for (const order of [
    [long, short],
    [short, long],
  ]) {
    const acceptor = new TlsAcceptor(credentials);
    const tickets = [];
    for (const by of order) tickets.push((await visit(t, acceptor, [by])).ticket);
    for (const [i, by] of order.entries()) {
      t.match(await visit(t, acceptor, [by], tickets[i]), { days: by === long ? 100 : 10 });
    }
  }
});

t.test('a client that keeps its chain resumes its session', async (t) => {
  const acceptor = new TlsAcceptor(credentials);
  const { ticket } = await visit(t, acceptor, [short]);
  await visit(t, acceptor, [short]);
  t.match(await visit(t, acceptor, [short], ticket), { days: 10, isResumed: true });
});

t.test('a handshake that began before the keys were replaced gets no better chain', async (t) => {
  const acceptor = new TlsAcceptor(credentials);
  await visit(t, acceptor, [long]);
  const early = await accepting(t, acceptor);
  const { ticket } = await visit(t, acceptor, [short]);
  await visit(t, acceptor, [long]);
  t.match(await early([short], ticket), { days: 10, isResumed: true });
});

t.test('a session ends with its own root, also if its CA is cross-signed', async (t) => {
  const acceptor = new TlsAcceptor(credentials);
  const crossed = await visit(t, acceptor, [crossSigned]);
  const both = await visit(t, acceptor, [long, crossSigned]);
  const { ticket } = await visit(t, acceptor, [long]);
  const again = await visit(t, acceptor, [long], ticket);
  acceptor.use({ ...credentials, ca: otherRoot.pem });
  acceptor.closeOutdated();
  t.strictSame(
    [crossed, both, again].map(({ secure }) => secure.destroyed),
    [false, false, true],
  );
});

t.test('a certificate that leads to no trusted root extends nothing', async (t) => {
  t.match(await visit(t, new TlsAcceptor(credentials), [short, stray]), { days: 10 });
});
