import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import type { ServerId } from '../../../src/base/ids.ts';
import { ownCapabilities } from '../../../src/protocol/capabilities.ts';
import { whileStoppingFormat } from '../../../src/protocol/leases.ts';
import { type Request, requests } from '../../../src/protocol/requests.ts';
import { Writer } from '../../../src/protocol/words.ts';
import { readLeases } from '../../../src/run/server/state/lease-file.ts';
import { type Client, Harness, show } from '../../gateway/harness.ts';
import { GivenIdentity } from '../../support/identities.ts';

const leaseMs = 5000;
const refused = 'failure 8 "test.db" is leased to machine a, so other clients may only read it';

function ask(client: Client, kind: Request['kind'], fields = {}) {
  const to = new Writer();
  requests.write(to, { kind, format: 0n, database: 0n, writer: 7n, ...fields });
  client.send(to.takeBytes());
  return client.next();
}

/** An instance of `dqlited run --exclusive`. Its transactions set `user_version`. */
class Instance {
  readonly id: string;
  readonly #letter: string;
  readonly #databases: readonly string[];
  harness: Harness;
  #pages: Client | undefined;
  #pageOne = Buffer.alloc(0);
  #sequence = 0;
  pinned;

  constructor(harness: Harness, letter: string, databases = ['test.db']) {
    this.harness = harness;
    this.id = letter.repeat(32);
    this.#letter = letter;
    this.#databases = databases;
  }

  async send(kind: Request['kind'], client = this.harness.connect()): Promise<string> {
    const claim = { name: `machine ${this.#letter}`, durationMs: leaseMs };
    const response = await ask(client, kind, { id: this.id, databases: this.#databases, ...claim });
    return response?.kind === 'lease' ? response.state : show(response);
  }

  claim = () => this.send('claimLease');
  renew = () => this.send('renewLease');

  /** Keeps claiming, and returns how long it took to get the lease. */
  async waitMs(): Promise<number> {
    for (let ms = 0; ms < 4 * leaseMs; ms += 100) {
      if ((await this.claim()) === 'held') return ms;
      await this.harness.advance(100);
    }
    return Number.POSITIVE_INFINITY;
  }

  async lock(): Promise<string> {
    const pages = await this.harness.open();
    this.#pages = pages;
    await ask(pages, 'joinLease', { id: this.id });
    this.pinned = await ask(pages, 'pinPages');
    this.#pageOne = Buffer.from((await ask(pages, 'readPages', { first: 1, count: 1 })).content);
    return show(await ask(pages, 'lockPages'));
  }

  async commit(value: number): Promise<string> {
    this.#pageOne.writeUInt32BE(value, 60);
    const upload = { sequence: ++this.#sequence, numbers: [1], pages: this.#pageOne };
    return show(await ask(this.#pages as Client, 'commitPages', upload));
  }
}

async function setUp(options = {}) {
  const harness = new Harness(options);
  harness.store.memberCapabilities.set(1n as ServerId, ownCapabilities);
  await harness.advance(1000);
  const sql = await harness.open();
  await sql.exec('CREATE TABLE t (v); CREATE INDEX i ON t (v); INSERT INTO t VALUES (1)');
  const [a, b] = [new Instance(harness, 'a'), new Instance(harness, 'b')];
  return { harness, consensus: harness.consensus, sql, a, b };
}

/** Returns a follower that has applied everything that `leader` has proposed. */
function followerOf(leader: Harness): Harness {
  const follower = new Harness({ following: true });
  for (const entry of leader.consensus.proposed) follower.consensus.commitForeign(entry);
  return follower;
}

for (const moving of ['none', 'all']) {
  t.test(
    `other clients can only read, with ${moving} of their statements on threads`,
    async (t) => {
      const { a, b, harness, sql } = await setUp({ moving });
      t.equal(await a.claim(), 'held');
      for (const write of [
        'INSERT INTO t VALUES (2)',
        `INSERT INTO t VALUES ('${'x'.repeat(200)}')`,
        'BEGIN IMMEDIATE',
        'BEGIN; DELETE FROM t',
        'BEGIN CONCURRENT; DELETE FROM t; COMMIT',
        'PRAGMA user_version = 3',
        'VACUUM',
        'ANALYZE',
        'BEGIN EXCLUSIVE; PRAGMA delete_database; COMMIT',
      ]) {
        t.equal(await (await harness.open()).exec(write), refused, write.slice(0, 40));
      }
      const proposed = harness.consensus.proposed.length;
      await sql.exec('PRAGMA optimize=0x10002');
      t.equal(harness.consensus.proposed.length, proposed, 'a hidden write');
      const file = { first: 1, pageCount: 2, pages: Buffer.alloc(4096) };
      t.equal(show(await ask(await harness.open(), 'load', file)), refused);
      t.equal(await b.lock(), refused);
      t.equal(await a.lock(), 'granted');
      t.equal(await a.commit(7), 'pinned');
      t.equal(await sql.query('SELECT *, count(*) FROM pragma_user_version, t'), '7|1|1');
      t.match(await (await harness.open('other')).exec('CREATE TABLE t (v)'), /^result/);
    },
  );
}

t.test('a lease is not held until the transaction before it is committed', async (t) => {
  const { a, consensus, harness, sql } = await setUp();
  const queued = await harness.open();
  await sql.exec('BEGIN; INSERT INTO t VALUES (2)');
  t.equal(await queued.exec('INSERT INTO t VALUES (3)'), 'nothing');
  t.equal(await a.claim(), 'draining');
  consensus.committing = false;
  t.equal(await sql.exec('INSERT INTO t VALUES (4); COMMIT'), 'nothing');
  t.equal(show(await queued.next()), refused);
  t.equal(await a.claim(), 'draining');
  consensus.commit();
  t.equal(await a.claim(), 'held');
});

t.test('a lease is granted by a quorum, and renewed by a proven leader', async (t) => {
  const { a, consensus } = await setUp();
  consensus.committing = false;
  t.equal(await a.claim(), 'nothing');
  consensus.commit();
  const proposed = consensus.proposed.length;
  t.equal(await a.renew(), 'held');
  t.equal(consensus.proposed.length, proposed, 'a renewal is not logged');
  consensus.lease = false;
  t.equal(await a.renew(), 'nothing');
});

t.test('a standby takes over at the expiry, and the former holder is fenced', async (t) => {
  const { a, b, sql } = await setUp();
  await a.claim();
  await a.lock();
  t.equal(await b.waitMs(), leaseMs);
  t.match(await a.commit(7), /^failure 8 the lease .* has ended/);
  t.equal(await a.renew(), 'none');
  t.match(await a.lock(), /leased to machine b/);
  await b.send('leaveLease');
  t.match(await a.lock(), /has ended/, 'even if nobody holds the lease');
  t.match(await sql.exec('DELETE FROM t'), /^result/);
});

t.test('a new leader assumes that the lease has just been renewed', async (t) => {
  const { a, b, harness } = await setUp();
  await a.claim();
  const next = followerOf(harness);
  await next.advance(3 * leaseMs);
  next.consensus.lead();
  t.equal(await (await next.open()).exec('DELETE FROM t'), refused);
  b.harness = next;
  t.equal(await b.waitMs(), leaseMs);
});

t.test('a new leader continues the countdown of a silent holder', async (t) => {
  for (const returns of [false, true]) {
    const { a, b, harness } = await setUp();
    await a.claim();
    await harness.advance(400);
    if (returns) await a.renew();
    const next = followerOf(harness);
    await next.advance(3000);
    next.consensus.lead();
    b.harness = next;
    t.equal(await b.waitMs(), returns ? leaseMs : leaseMs - 3300);
  }
});

t.test('a revoked lease passes to the first standby when its holder leaves', async (t) => {
  const { a, b, harness, sql } = await setUp();
  const c = new Instance(harness, 'c', ['other', 'test.db']);
  t.strictSame([await a.claim(), await b.claim(), await c.claim()], ['held', 'standby', 'standby']);
  t.match(await (await harness.open('other')).exec('CREATE TABLE t (v)'), /^result/);
  await a.send('revokeLease');
  t.equal(await a.renew(), 'revoked');
  await a.lock();
  t.equal(await a.commit(7), 'pinned', 'the program may finish its work');
  await a.send('leaveLease');
  t.match(await sql.exec('DELETE FROM t'), /leased to machine b/);
  t.strictSame([await c.claim(), await b.claim()], ['standby', 'held']);
  await b.send('revokeLease');
  await harness.advance(leaseMs - 1000);
  await b.renew();
  t.equal(await c.waitMs(), 1000, 'a revoked lease is not extended');
});

t.test('a revoked lease is extended for a holder that says it is stopping', async (t) => {
  const { a, b, harness } = await setUp();
  t.strictSame([await a.claim(), await b.claim()], ['held', 'standby']);
  await a.send('revokeLease');
  await harness.advance(leaseMs - 1000);
  const request = { id: a.id, format: whileStoppingFormat };
  t.has(await ask(harness.connect(), 'renewLease', request), { state: 'revoked' });
  t.equal(await b.waitMs(), leaseMs);
});

t.test('a snapshot says whether a commit may be on its way', async (t) => {
  const { a } = await setUp();
  await a.claim();
  await a.lock();
  t.equal(a.pinned.isIdle, 1);
  await a.lock();
  t.equal(a.pinned.isIdle, 0);
});

t.test('a restored cluster waits out a lease, but does not serve its holder', async (t) => {
  const { a, b, harness } = await setUp();
  await a.claim();
  const restored = followerOf(harness);
  restored.pageServer.clusterName = 'another';
  restored.consensus.lead();
  await restored.advance(600);
  a.harness = restored;
  b.harness = restored;
  t.strictSame([await a.renew(), await a.claim(), await a.lock()], ['none', 'none', refused]);
  t.equal(await b.waitMs(), leaseMs - 600);
});

t.test('every member must be known to enforce leases', async (t) => {
  const { a, harness } = await setUp();
  const { memberCapabilities } = harness.store;
  memberCapabilities.clear();
  t.match(await a.claim(), /^failure 5 a member must respond once/);
  memberCapabilities.set(1n as ServerId, {});
  t.match(await a.claim(), /^failure 1 .* needs dqlited on every member: upgrade /);
  memberCapabilities.set(1n as ServerId, ownCapabilities);
  t.equal(await a.claim(), 'held');
  const added = await ask(harness.connect(), 'add', { id: 9n, address: '127.0.0.1:1' });
  t.match(
    show(added),
    /needs dqlited on every member: 127.0.0.1:1 runs C dqlite or is not running/,
  );
  await a.send('leaveLease');
  memberCapabilities.clear();
  t.equal(await a.claim(), 'held', 'the members are remembered');
});

t.test('a lease needs the permission to commit pages', async (t) => {
  const { a, harness } = await setUp();
  await a.claim();
  const writer = new GivenIdentity('shop', { databases: { 'test.db': 'write' } });
  for (const kind of ['claimLease', 'renewLease', 'leaveLease', 'revokeLease'] as const)
    t.match(await a.send(kind, harness.connect(writer)), /needs the permission "pages"/, kind);
  t.equal(await a.renew(), 'held');
  t.match(await new Instance(harness, 'b', ['.dqlited-leases']).claim(), /reserved/);
});

t.test('leases in format 1 are read', async (t) => {
  const file = readFileSync(join(import.meta.dirname, '../../fixtures/leases/format-1.sqlite'));
  const common = { durationMs: 10_000, cluster: 'c1', databases: ['app', 'queue'] };
  t.strictSame(
    readLeases((page) => file.subarray((page - 1) * 4096, page * 4096)),
    {
      members: ['1', '2'],
      claims: [
        { id: 'a'.repeat(32), name: 'one (process 7)', state: 'held', silentAt: 40, ...common },
        { id: 'b'.repeat(32), name: 'two (process 8)', state: 'standby', silentAt: 0, ...common },
      ],
    },
  );
});
