// Plan: long, both-nodes

import { once } from 'node:events';
import { Agent, request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import t from 'tap';
import { hashPassword } from '../../src/security/access/password-hash.ts';
import { errorLines, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { execute } from '../support/libsql.ts';
import { replaceFile } from '../support/replace-file.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { inSeconds, TokenSigner } from '../support/tokens.ts';
import { until } from '../support/until.ts';
import { ask, HranaSocket } from '../support/web-client.ts';
import { type Issued, issue } from './pki.ts';
import { type Credential, type Visit, waysIn } from './ways-in.ts';

t.setTimeout(600_000);

const dir = await temporaryDirectory(t);
const root = await issue('root');
let own = await issue('server', { by: root });
const signer = new TokenSigner();
const hashed = (password: string) =>
  hashPassword(password, { cost: 5, blockSize: 8, parallelism: 1 });
const writer = (password: string) => `{ "*": write, password: "${hashed(password)}" }`;

/**
 * The CA certificates, token signing keys and access entries from which `writeFiles` generates the
 * configuration files of both servers.
 */
const trusted = new Set([root]);
const signers = new Set([signer]);
const entries = new Map([
  ['server', 'server'],
  ['ops', 'admin'],
  ['shop', '{ "*": write }'],
]);

function writeFiles(): string[] {
  const files = {
    'tls-cert': own.cert,
    'tls-key': own.key,
    'tls-ca': [...trusted].map(({ pem }) => pem).join(''),
    'jwt-key-file': [...signers].map(({ pem }) => pem).join(''),
    access: [...entries].map(([name, entry]) => `${name}: ${entry}\n`).join(''),
  };
  return Object.entries(files).flatMap(([flag, content]) => {
    replaceFile(join(dir, flag), content);
    return [`--${flag}`, join(dir, flag)];
  });
}

const flags = [...writeFiles(), '--idle-transaction-timeout', '0', '--max-handshakes', '1000'];
const preload = join(import.meta.dirname, 'shifted-clock.mjs');
const start = async (id: number, ...more: string[]) => {
  const directory = join(dir, String(id));
  const server = await startDaemon({ directory, id, preload, flags: [...flags, ...more] });
  t.teardown(() => server.kill());
  return server;
};
const leader = await start(1);
const follower = await start(2, '--join', leader.address);
const servers = [leader, follower];

const bySecret = (secret?: string): Credential => ({
  tls: { ca: root.pem, servername: 'dqlited' },
  ...(secret && { secret }),
});
const byCertificate = ({ cert, key }: Issued): Credential => ({
  tls: { ...bySecret().tls, cert, key },
});
const ops = byCertificate(await issue('ops', { by: root }));
const agent = new Agent({ ...ops.tls, keepAlive: true });
t.teardown(() => agent.destroy());
const asOps = (path: string, body: unknown, { address } = leader) =>
  ask(`https://${address}/${path}`, { agent, body });

/** Sends a signal to both servers, and waits until each has logged another matching line. */
async function signal(name: NodeJS.Signals, logged: RegExp): Promise<void> {
  const counts = () => servers.map((server) => server.log().split(logged).length);
  const before = counts();
  for (const { processId } of servers) process.kill(processId, name);
  await until(
    () => counts().every((count, i) => count > before[i]),
    () => `${logged} in both logs`,
  );
}

async function change(edit: () => unknown): Promise<void> {
  edit();
  writeFiles();
  await signal('SIGHUP', /"audit":"(?:certificates|access) changed"/);
}

let shiftedDays = 0;
/**
 * Returns a certificate or token lifetime, in days from the real date, that ends five days after
 * the servers' shifted date. The next call of `tenDaysPass` therefore makes it expire.
 */
const soon = () => shiftedDays + 5;
const expiringToken = (claims = {}) => signer.token({ ...claims, exp: inSeconds(soon() * 86_400) });
async function tenDaysPass(): Promise<void> {
  await signal('SIGUSR2', /the clock was shifted/);
  shiftedDays += 10;
}

async function newRoot(name: string, days?: number): Promise<Issued> {
  const authority = await issue(name, days === undefined ? {} : { days });
  await change(() => trusted.add(authority));
  return authority;
}

async function newSigner(): Promise<TokenSigner> {
  const added = new TokenSigner();
  await change(() => signers.add(added));
  return added;
}

interface Fate {
  readonly credential: Credential;
  /**
   * A replacement for `credential`. Every client whose protocol supports renewal presents it before
   * `happen` runs, and only those clients keep their access.
   */
  readonly renewed?: Credential;
  readonly happen: () => Promise<void>;
}

const endings: Record<string, () => Promise<Fate>> = {
  'the certificate expires': async () => ({
    credential: byCertificate(await issue('shop', { by: root, days: soon() })),
    happen: tenDaysPass,
  }),
  'the intermediate CA expires': async () => {
    const by = await issue('intermediate', { by: root, isCa: true, days: soon() });
    return { credential: byCertificate(await issue('shop', { by })), happen: tenDaysPass };
  },
  'the root expires': async () => {
    const by = await newRoot('short-lived root', soon());
    return { credential: byCertificate(await issue('shop', { by })), happen: tenDaysPass };
  },
  'the root is removed, although the client sends a trusted one along': async () => {
    const by = await newRoot('old root');
    const shop = await issue('shop', { by });
    return {
      credential: byCertificate({ ...shop, cert: shop.cert + root.pem }),
      happen: () => change(() => trusted.delete(by)),
    };
  },
  'the entry of the certificate is removed': async () => {
    await change(() => entries.set('leaver', '{ "*": write }'));
    return {
      credential: byCertificate(await issue('leaver', { by: root })),
      happen: () => change(() => entries.delete('leaver')),
    };
  },
  'the token expires': async () => ({ credential: bySecret(expiringToken()), happen: tenDaysPass }),
  'the key of the token is removed': async () => {
    const old = await newSigner();
    return { credential: bySecret(old.token()), happen: () => change(() => signers.delete(old)) };
  },
  'the password is replaced': async () => {
    await change(() => entries.set('user', writer('first')));
    return {
      credential: bySecret('user:first'),
      happen: () => change(() => entries.set('user', writer('second'))),
    };
  },
  'the certificate is renewed, and the old one expires': async () => ({
    credential: byCertificate(await issue('shop', { by: root, days: soon() })),
    renewed: byCertificate(await issue('shop', { by: root })),
    happen: tenDaysPass,
  }),
  'the token is renewed, and the old one expires': async () => ({
    credential: bySecret(expiringToken({ a: 'rw' })),
    renewed: bySecret(signer.token({ a: 'rw', sub: 'another name' })),
    happen: tenDaysPass,
  }),
  'the token is renewed with a new key, and the old key is removed': async () => {
    const old = await newSigner();
    return {
      credential: bySecret(old.token()),
      renewed: bySecret(signer.token()),
      happen: () => change(() => signers.delete(old)),
    };
  },
};

const survivals: Record<string, () => Promise<Fate>> = {
  'an expired certificate that the client sends along is not on its path': async () => {
    const by = await issue('lasting intermediate', { by: root, isCa: true });
    const [shop, stray] = [await issue('shop', { by }), await issue('stray', { days: soon() })];
    return {
      credential: byCertificate({ ...shop, cert: shop.cert + stray.pem }),
      happen: tenDaysPass,
    };
  },
  'the root is reissued with its key before it expires': async () => {
    const by = await newRoot('reissued root', soon());
    const reissued = await issue(by.name, { keys: by.keys });
    return {
      credential: byCertificate(await issue('shop', { by })),
      happen: () => change(() => trusted.add(reissued).delete(by)).then(tenDaysPass),
    };
  },
  'another key is removed': async () => {
    const other = await newSigner();
    return {
      credential: bySecret(signer.token()),
      happen: () => change(() => signers.delete(other)),
    };
  },
  'the new password of a user stays while other entries change': async () => ({
    credential: bySecret('user:second'),
    happen: () => change(() => entries.set('newcomer', 'admin')),
  }),
};

const ways = Object.entries(waysIn((name) => asOps(name, "INSERT INTO seen VALUES ('touched')")));
let databaseCount = 0;

async function newDatabase(hasFeed = false): Promise<string> {
  const name = `db${++databaseCount}`;
  await asOps(name, 'CREATE TABLE t (v); CREATE TABLE seen (v)');
  if (hasFeed) await asOps(`v1/namespaces/${name}/settings`, { changes: 'on' });
  return name;
}

await until(
  async () =>
    /"role":"(voter|standby)"/.test((await asOps('api/status', undefined, follower)).body),
  () => 'the follower has the log',
);

/** Each fate meets one in this many pairs of a way and a server, starting with a different one. */
const stride = numberSetting('VISIT_STRIDE', { short: 5, full: 5, nightly: 1 });

for (const [at, [name, prepare]] of Object.entries({ ...endings, ...survivals }).entries()) {
  t.test(name, async (t) => {
    const { credential, happen, renewed } = await prepare();
    const visits: { label: string; database: string; visit: Visit; stays: boolean }[] = [];
    // Few ways can renew a credential, so a renewal meets each way on at least one server.
    const every = renewed === undefined ? stride : Math.min(stride, servers.length);
    let turn = testSeed + at;
    for (const [way, enter] of ways) {
      for (const [server, other] of [servers, servers.toReversed()]) {
        if (turn++ % every !== 0) continue;
        const [database, leads] = [await newDatabase(way === 'change feed'), server === leader];
        const visit = await enter(t, credential, { server, other, leads, database });
        const isRenewed = renewed !== undefined && (await visit.renew?.(renewed)) === true;
        const label = `${way} on the ${leads ? 'leader' : 'follower'}`;
        visits.push({ label, database, visit, stays: isRenewed || name in survivals });
      }
    }
    if (renewed !== undefined) t.ok(visits.some(({ stays }) => stays));
    await happen();
    // Wait until the server has disconnected every client that has lost its access. It must do so
    // even though these clients are idle.
    await Promise.all(visits.map(({ stays, visit }) => stays || visit.ended));
    const goesOn = await Promise.all(visits.map(({ visit }) => visit.goesOn()));
    for (const [i, { database, label, stays, visit }] of visits.entries()) {
      t.equal(goesOn[i], stays, `${label} ${stays ? 'goes on' : 'has ended'}`);
      if (visit.writes !== true) continue;
      const rows = JSON.parse((await asOps(database, 'SELECT v FROM t')).body);
      t.equal(rows.length, stays ? 1 : 0, `${label}: the outcome of the transaction`);
    }
  });
}

t.test('a subscription is told that its certificate has expired', async (t) => {
  const { tls } = byCertificate(await issue('shop', { by: root, days: soon() }));
  const url = `https://${leader.address}/${await newDatabase()}/live?sql=SELECT+1&heartbeat=1h`;
  const [response] = await once(request(url, { ...tls, agent: false }).end(), 'response');
  const [body] = await Promise.all([text(response), tenDaysPass()]);
  t.match(body, /^{"rows".*\n{"error":{"code":"CERTIFICATE_ENDED",.*}}\n$/);
});

t.test('a new password gets no session that is left from the old one', async (t) => {
  const database = await newDatabase();
  for (const password of ['third', 'fourth']) {
    await change(() => entries.set('user', writer(password)));
    for (const { address } of servers) {
      const options = { ...bySecret().tls, auth: `user:${password}`, body: 'SELECT * FROM t' };
      t.match(await ask(`https://${address}/${database}`, options), { status: 200 });
    }
  }
});

t.test('a baton is of use only to the client that has got it, on every server', async (t) => {
  const database = await newDatabase();
  const clients = [
    ops,
    byCertificate(await issue('shop', { by: root })),
    byCertificate(own),
    bySecret('user:fourth'),
    bySecret(signer.token({ sub: 'ops' })),
  ];
  const send = async ({ secret, tls }: Credential, { address }, body: object, headers = {}) =>
    (
      await ask(`https://${address}/${database}/v2/pipeline`, {
        ...tls,
        token: secret,
        body,
        headers,
      })
    ).body;
  const claim = { 'dqlited-client': 'certificate:ops' };
  for (const holder of clients.toSpliced(2, 1)) {
    const { baton } = JSON.parse(await send(holder, leader, { requests: [execute('BEGIN')] }));
    const body = { baton, requests: [execute('SELECT 42'), { type: 'close' }] };
    for (const thief of clients.filter((client) => client !== holder)) {
      const headers = thief.tls.cert === own.cert ? {} : claim;
      for (const server of servers)
        t.match(await send(thief, server, body, headers), 'STREAM_EXPIRED');
    }
    t.match(await send(holder, follower, body), '"42"');
  }
  t.strictSame(servers.flatMap(errorLines), []);
});

t.test('a forwarded stream outlives the certificate that its server has replaced', async (t) => {
  const database = await newDatabase();
  const renew = async (options = {}) => {
    const renewed = await issue('server', { by: root, ...options });
    await change(() => {
      own = renewed;
    });
  };
  await renew({ days: soon() });
  const client = await HranaSocket.open(`wss://${follower.address}/${database}`, bySecret().tls);
  t.teardown(() => client.socket.terminate());
  await client.hello(signer.token({}));
  await client.request({ type: 'open_stream', stream_id: 1 });
  t.equal(await client.value('INSERT INTO t VALUES (1)'), undefined);
  await renew();
  for (const sql of ['BEGIN', 'INSERT INTO t VALUES (last_insert_rowid() + 1)']) {
    t.equal(await client.value(sql), undefined);
  }
  await tenDaysPass();
  // Make a new TLS handshake, which is what prompts the leader to close connections with expired
  // credentials.
  await ask(`https://${leader.address}/livez`, { ...ops.tls, agent: false });
  t.equal(await client.value('COMMIT'), undefined);
  t.strictSame(JSON.parse((await asOps(database, 'SELECT v FROM t')).body), [{ v: 1 }, { v: 2 }]);
});
