import t from 'tap';
import { type Request, requests } from '../../../src/protocol/requests.ts';
import { Writer } from '../../../src/protocol/words.ts';
import { type Client, Harness, show } from '../../gateway/harness.ts';
import { GivenIdentity } from '../../support/identities.ts';
import { request } from '../../support/wire.ts';

/** A page client whose transactions set `user_version`, which takes only page 1. */
class PageWriter {
  readonly client: Client;
  readonly id: bigint;
  sequence = 0;
  ledger = 0;
  pinned;
  pageOne = Buffer.alloc(0);

  constructor(client: Client, id: bigint) {
    this.client = client;
    this.id = id;
  }

  ask(kind: Request['kind'], fields = {}) {
    const to = new Writer();
    requests.write(to, { kind, database: 0n, writer: this.id, ...fields });
    this.client.send(to.takeBytes());
    return this.client.next();
  }

  /** Takes a snapshot, and returns its `user_version`. */
  async begin(): Promise<number> {
    this.pinned = await this.ask('pinPages');
    this.pageOne = Buffer.from((await this.ask('readPages', { first: 1, count: 1 })).content);
    return this.pageOne.readUInt32BE(60);
  }

  async lock(): Promise<string> {
    const response = await this.ask('lockPages');
    this.ledger = response?.ledger;
    return show(response);
  }

  async commit(value: number, fields = {}): Promise<string> {
    this.pageOne.writeUInt32BE(value, 60);
    const upload = { sequence: ++this.sequence, numbers: [1], pages: this.pageOne, ...fields };
    return show(await this.ask('commitPages', upload));
  }

  async write(value: number): Promise<string> {
    await this.begin();
    await this.lock();
    return this.commit(value);
  }

  async reconnected(harness = this.client.harness): Promise<PageWriter> {
    return new PageWriter(await harness.open(), this.id);
  }

  /** Asks about a commit on a new connection. */
  async outcome(sequence = this.sequence, harness = this.client.harness) {
    const again = await this.reconnected(harness);
    return (await again.ask('commitOutcome', { sequence, ledger: this.ledger }))?.outcome;
  }
}

async function setUp() {
  const harness = new Harness({ limits: { idleTransactionTimeoutMs: 2000 } });
  await harness.advance(1000);
  const sql = await harness.open();
  await sql.exec('CREATE TABLE t (v)');
  const [a, b] = [
    new PageWriter(await harness.open(), 1n),
    new PageWriter(await harness.open(), 2n),
  ];
  return { harness, consensus: harness.consensus, sql, a, b };
}

t.test('a commit is neither acknowledged nor visible before a quorum has it', async (t) => {
  const { a, b, consensus, sql } = await setUp();
  consensus.committing = false;
  t.equal(await a.write(7), 'nothing');
  t.equal(await b.begin(), 0);
  t.match(await b.lock(), /^failure 517/);
  consensus.commit();
  t.equal(show(await a.client.next()), 'pinned');
  t.equal(await b.begin(), 7);
  t.equal(await sql.query('PRAGMA user_version'), '7');
});

t.test('a leader without a lease confirms its leadership before a snapshot', async (t) => {
  const { a, consensus } = await setUp();
  consensus.lease = false;
  t.equal(await a.ask('pinPages'), undefined);
  consensus.confirm();
  t.equal(show(await a.client.next()), 'pinned');
});

t.test('a new snapshot lists the pages that have changed', async (t) => {
  const { a, sql } = await setUp();
  await a.begin();
  await sql.exec('INSERT INTO t VALUES (1)');
  t.match(await a.lock(), /^failure 517/);
  await a.begin();
  t.has(a.pinned, { invalid: 0, changed: [2] });
});

t.test('a frozen client loses the lock, and its late commit is refused', async (t) => {
  const { a, harness, sql } = await setUp();
  await a.begin();
  await a.lock();
  t.equal(await sql.exec('INSERT INTO t VALUES (1)'), 'nothing');
  await harness.advance(2001);
  t.equal(show(await sql.next()), 'result 1 1');
  t.match(await a.commit(7), /^failure .*idle/);
  t.equal(await a.begin(), 0);
});

t.test('an idle snapshot expires', async (t) => {
  const { a, harness, sql } = await setUp();
  await a.begin();
  await sql.exec('INSERT INTO t VALUES (1)');
  await harness.advance(2001);
  t.match(show(await a.ask('readPages', { first: 2, count: 1 })), /^failure .*idle/);
});

t.test('a client keeps its place in the queue between attempts, but not for long', async (t) => {
  const { a, b, harness, sql } = await setUp();
  await a.begin();
  await a.lock();
  t.equal(await b.ask('queueForPages', { waitMs: 10, holdMs: 100 }), undefined);
  await harness.advance(11);
  t.match(show(await b.client.next()), /^failure 5 /);
  t.equal(await sql.exec('INSERT INTO t VALUES (1)'), 'nothing');
  await a.commit(1);
  t.equal(await sql.next(), undefined, 'the lock is reserved');
  await harness.advance(101);
  t.equal(show(await sql.next()), 'result 1 1');
});

t.test('a reservation makes another client fail only if it is used', async (t) => {
  const { a, b, harness } = await setUp();
  const reserve = () => b.ask('queueForPages', { waitMs: 0, holdMs: 100 });
  await reserve();
  await a.begin();
  t.equal(await a.lock(), 'nothing');
  await harness.advance(60);
  await reserve();
  await harness.advance(41);
  t.equal(show(await a.client.next()), 'granted', 'asking again has not extended it');
  await a.commit(1);

  await reserve();
  await a.lock();
  await b.begin();
  t.equal(await b.lock(), 'granted');
  t.match(show(await a.client.next()), /^failure 5 /);
});

t.test('the outcome of a commit is known after others have written', async (t) => {
  const { a, b, sql } = await setUp();
  await a.write(1);
  await sql.exec('INSERT INTO t VALUES (zeroblob(10000)); DELETE FROM t; VACUUM');
  await a.write(2);
  await b.write(3);
  await b.write(4);
  await sql.exec('CREATE TABLE u (v); VACUUM');
  for (const writer of [a, b]) {
    t.strictSame([await writer.outcome(2), await writer.outcome(3)], ['stored', 'absent']);
  }
});

t.test('the next leader knows the outcome, wherever the log was cut off', async (t) => {
  const { a, consensus } = await setUp();
  await a.write(1);
  for (const lost of [0, 1, 2]) {
    const next = new Harness({ following: true });
    const { proposed } = consensus;
    for (const entry of proposed.slice(0, proposed.length - lost))
      next.consensus.commitForeign(entry);
    next.consensus.lead();
    t.equal(await a.outcome(1, next), lost === 0 ? 'stored' : 'absent');
  }
});

t.test('the outcome waits for a commit that is in flight', async (t) => {
  const { a, consensus } = await setUp();
  consensus.committing = false;
  await a.write(1);
  const again = await a.reconnected();
  t.equal(await again.ask('commitOutcome', { sequence: 1, ledger: a.ledger }), undefined);
  consensus.commit();
  t.has(await again.client.next(), { outcome: 'stored' });
});

t.test('a commit that was reported absent cannot arrive later', async (t) => {
  const { a } = await setUp();
  await a.begin();
  await a.lock();
  t.equal(await a.outcome(1), 'absent');
  t.match(await a.commit(7), /^failure 517/);
});

t.test('a transaction resumes only if the database is unchanged', async (t) => {
  const { a, sql } = await setUp();
  await a.begin();
  const again = await a.reconnected();
  const resume = async () => show(await again.ask('resumePages', { version: a.pinned.version }));
  t.equal(await resume(), 'granted');
  await again.ask('unlockPages', { keepsSnapshot: 0 });
  await sql.exec('INSERT INTO t VALUES (1)');
  t.match(await resume(), /^failure 517/);
});

t.test('a malformed commit stores nothing and releases the lock', async (t) => {
  const { harness, sql } = await setUp();
  const sparse = (page: Buffer) => page.writeUInt32BE(1_000_000, 28) && {};
  const mistakes = [
    () => ({ pages: Buffer.alloc(4096) }),
    () => ({ pages: Buffer.alloc(8) }),
    () => ({ numbers: [2] }),
    (page: Buffer) => ({ numbers: [1, 1], pages: Buffer.concat([page, page]) }),
    (page: Buffer) => ({ numbers: [1, 9], pages: Buffer.concat([page, page]) }),
    sparse,
  ];
  for (const mistake of mistakes) {
    const writer = new PageWriter(await harness.open(), 9n);
    await writer.begin();
    t.equal(await writer.lock(), 'granted');
    const response = await writer.commit(7, mistake(writer.pageOne));
    t.ok(writer.client.closed || response.startsWith('failure 26'), response);
  }
  t.equal(await sql.query('PRAGMA user_version'), '0');
});

t.test('the permission is checked again at the commit', async (t) => {
  const { harness } = await setUp();
  const given = { databases: { 'test.db': 'write' } } as const;
  const identity = new GivenIdentity('shop', given);
  const writer = new PageWriter(harness.connect(identity), 9n);
  writer.client.send(request.open('test.db'));
  await writer.client.expect('database');
  await writer.begin();
  t.match(await writer.lock(), /^failure 8 shop needs the permission "pages"/);
  identity.rights = { ...identity.rights, commitsPages: () => true };
  t.equal(await writer.lock(), 'granted');
  identity.become(given);
  t.match(await writer.commit(7), /^failure 8/);
});

t.test('PRAGMA optimize does not write while a page client holds the lock', async (t) => {
  const { a, sql } = await setUp();
  await sql.exec('CREATE INDEX i ON t (v); INSERT INTO t VALUES (1)');
  await a.begin();
  await a.lock();
  t.match(await sql.exec('PRAGMA optimize=0x10002'), /^failure 5 |^nothing/);
  t.equal(await a.commit(7), 'pinned');
});

t.test('max-size and access bind a page client, also inside its transaction', async (t) => {
  const { a, harness } = await setUp();
  const { name } = [...harness.machine.visibleReplicas()][0].database;
  const set = async (setting, value: string) => {
    harness.machine.settings.set(name, setting, value);
    await harness.advance(10);
  };
  await set('max-size', '8kB');
  await a.begin();
  await a.lock();
  a.pageOne.writeUInt32BE(3, 28);
  const grown = { numbers: [1, 3], pages: Buffer.concat([a.pageOne, Buffer.alloc(4096)]) };
  t.match(await a.commit(1, grown), /failure 13 .*max-size/);
  const growByFreePages = async (pageCount: number) => {
    await a.begin();
    await a.lock();
    a.pageOne.writeUInt32BE(pageCount, 28);
    a.pageOne.writeUInt32BE(3, 32);
    a.pageOne.writeUInt32BE(pageCount - 2, 36);
    return a.commit(1, { ...grown, pages: Buffer.concat([a.pageOne, Buffer.alloc(4096)]) });
  };
  t.match(await growByFreePages(261), /failure 13 .*its file would grow past 1040 kB/);
  t.match(await growByFreePages(3), /^pinned/);
  t.match(await a.write(2), /^pinned/);
  await a.begin();
  await a.lock();
  await set('access', 'read-only');
  t.match(await a.commit(3), 'may only read');
  t.equal(await a.begin(), 2);
  t.match(await a.lock(), 'may only read');
  await set('access', 'none');
  t.match(show(await a.ask('pinPages')), 'is suspended');
});
