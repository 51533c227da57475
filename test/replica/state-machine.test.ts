import t from 'tap';
import type { DqliteError } from '../../src/base/errors.ts';
import type { Index, Term } from '../../src/base/ids.ts';
import {
  encodeCommand,
  encodeFrames,
  pageBytes,
  withTransactionCount,
} from '../../src/protocol/commands.ts';
import { headOf } from '../../src/protocol/snapshot-content.ts';
import type { SnapshotData, SnapshotMeta } from '../../src/raft/types.ts';
import { SqlStateMachine } from '../../src/replica/state-machine.ts';
import type { Waiter } from '../../src/sql/waiter.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import type { Database } from '../../src/vfs/versions/database.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { drive } from '../support/drive.ts';
import { FakeConsensus } from '../support/fake-consensus.ts';

const limits = { maxDatabases: 3, maxSpeculativeTransactions: 2, maxSpeculativePages: 10 };

function setUp(pageLimits = {}) {
  const store = new PageStore(pageLimits);
  const stopped: string[] = [];
  const clock = new VirtualClock();
  const machine = new SqlStateMachine({
    clock,
    store,
    limits,
    onStopped: (reason) => stopped.push(reason),
  });
  const consensus = new FakeConsensus();
  consensus.machine = machine;
  machine.proposeTo(consensus);
  consensus.committing = false;
  const heard: string[] = [];
  machine.listen({
    leadershipReady: () => heard.push('ready'),
    transition: () => {},
    leadershipLost: () => heard.push('lost'),
    followingEnded: () => {},
  });
  return { store, machine, consensus, stopped, heard, clock };
}

/** Builds page 1 of a database with `pageCount` pages. Its other bytes are set to `mark`. */
function pageOne(pageCount: number, mark: number): Buffer {
  const page = Buffer.alloc(pageBytes, mark);
  page.writeUInt32BE(pageCount, 28);
  return page;
}

/**
 * Publishes a speculative transaction (one that Raft has not committed yet) that fills page 1 with
 * the byte `mark`, as an SQL connection does at COMMIT.
 */
function capture(database: Database, mark: number) {
  const { memory } = database.store;
  const slot = memory.take();
  memory.page(slot).set(pageOne(1, mark));
  return database.publish(new Map([[1, slot]]), 1);
}

function markOf(database: Database): number {
  const page = Buffer.alloc(pageBytes);
  const image = database.pinCommitted();
  image.copyPage(1, page, 0);
  image.release();
  return page.readUInt8(200);
}

class Recorder implements Waiter {
  readonly log: string[] = [];
  resume(): void {
    this.log.push('resumed');
  }
  fail(error: DqliteError): void {
    this.log.push(error.code);
  }
}

const meta = (index: number): SnapshotMeta => ({
  index: index as Index,
  term: 1 as Term,
  configuration: { servers: [] },
  configurationIndex: 0 as Index,
});

function contentOf(bytes: Buffer): SnapshotData {
  return { sizeBytes: bytes.length, chunks: () => oneChunk(bytes), release: () => {} };
}

async function* oneChunk(bytes: Uint8Array) {
  yield bytes;
}

t.test(
  'a speculative transaction is committed, and its waiter resumed, when its entry is applied',
  (t) => {
    const { machine, consensus } = setUp();
    consensus.lead();
    const replica = machine.open('db');
    const waiter = new Recorder();

    const transaction = capture(replica.database, 7);
    machine.submit(transaction);
    replica.whenCommitted(transaction.version, waiter);
    t.equal(markOf(replica.database), 0);
    t.strictSame(waiter.log, []);
    t.ok(
      consensus.waiting[0]?.command.equals(
        withTransactionCount(encodeFrames('db', transaction.pages), 1),
      ),
    );

    consensus.commit();
    t.equal(markOf(replica.database), 7);
    t.strictSame(waiter.log, ['resumed']);
    t.end();
  },
);

t.test(
  'each waiter is resumed when its version is committed, after all entries are applied',
  (t) => {
    const { machine, consensus } = setUp();
    consensus.lead();
    const { database } = machine.open('db');
    const replica = machine.open('db');
    const seen: number[] = [];
    for (const mark of [1, 2]) {
      const transaction = capture(database, mark);
      machine.submit(transaction);
      replica.whenCommitted(transaction.version, {
        resume: () => seen.push(markOf(database)),
        fail: () => seen.push(-1),
      });
    }

    consensus.commit(1);
    t.strictSame(seen, [1]);
    consensus.commit();
    t.strictSame(seen, [1, 2]);
    t.end();
  },
);

t.test('the waiter of a cancelled wait is not called', (t) => {
  const { machine, consensus } = setUp();
  consensus.lead();
  const replica = machine.open('db');
  const transaction = capture(replica.database, 1);
  machine.submit(transaction);
  const waiter = new Recorder();
  replica.whenCommitted(transaction.version, waiter).cancel();

  consensus.commit();

  t.strictSame(waiter.log, []);
  t.end();
});

t.test(
  'the number of speculative transactions is limited, and onCapacity tells when there is room',
  (t) => {
    const { machine, consensus } = setUp();
    consensus.lead();
    const replica = machine.open('db');
    let told = 0;
    replica.onCapacity = () => told++;
    t.ok(replica.hasCapacity);
    for (const mark of [1, 2]) machine.submit(capture(replica.database, mark));
    t.notOk(replica.hasCapacity);

    consensus.commit(1);

    t.ok(replica.hasCapacity);
    t.equal(told, 1);
    t.end();
  },
);

t.test(
  'a loss of leadership drops speculative transactions and fails their waiters before it calls the listener',
  (t) => {
    const { machine, consensus, heard, store } = setUp();
    consensus.lead();
    t.strictSame(heard, ['ready']);
    t.ok(store.leading);
    const replica = machine.open('db');
    machine.submit(capture(replica.database, 1));
    t.ok(machine.committing);
    consensus.commit();
    t.notOk(machine.committing);
    const transaction = capture(replica.database, 2);
    machine.submit(transaction);
    replica.whenCommitted(transaction.version, {
      resume: () => heard.push('resumed'),
      fail: ({ code }) => heard.push(`${code} ${replica.database.speculativeCount}`),
    });
    t.equal(machine.leadingTerm, consensus.latest.term);

    consensus.loseLeadership();

    t.strictSame(heard, ['ready', 'leadershipLost 0', 'lost']);
    t.notOk(machine.committing);
    t.equal(markOf(replica.database), 1);
    t.notOk(store.leading);
    t.equal(machine.leadingTerm, undefined);
    t.end();
  },
);

t.test('a leader that is elected again in a later term has lost its leadership in between', (t) => {
  const { consensus, heard } = setUp();
  consensus.lead();
  consensus.lead();
  t.strictSame(heard, ['ready', 'lost', 'ready']);
  t.end();
});

t.test('an elected server may execute SQL only when it is ready', (t) => {
  const { machine, consensus, heard } = setUp();
  consensus.lead(false);
  t.ok(machine.leadershipPending);
  t.equal(machine.leadingTerm, undefined);
  consensus.become({ ready: true });
  t.notOk(machine.leadershipPending);
  consensus.loseLeadership();
  consensus.lead(false);
  consensus.loseLeadership();
  t.strictSame(heard, ['ready', 'lost', 'lost']);
  t.end();
});

t.test('an entry of another leader creates the database and is committed at once', (t) => {
  const { machine, consensus } = setUp();
  const pages = [{ number: 1, content: pageOne(1, 9) }];
  consensus.commitForeign(encodeFrames('other', pages));
  const replica = machine.replicas.get('other');
  t.equal(replica && markOf(replica.database), 9);
  t.equal(machine.appliedIndex, 1);
  t.end();
});

t.test('the commands open, undo and checkpoint change only the applied index', (t) => {
  const { machine, consensus } = setUp();
  consensus.commitForeign(encodeCommand({ kind: 'open', name: 'x' }));
  consensus.commitForeign(encodeCommand({ kind: 'undo', transaction: 3n }));
  consensus.commitForeign(encodeCommand({ kind: 'checkpoint', name: 'x' }));
  const barrier = {
    index: 4 as Index,
    term: 1 as Term,
    type: 'barrier',
    data: Buffer.alloc(8),
  } as const;
  machine.apply([{ entry: barrier, ticket: undefined }]);
  t.equal(machine.appliedIndex, 4);
  t.equal(machine.replicas.size, 0);
  t.end();
});

t.test(
  'an entry that cannot be decoded stops the state machine, but not the process',
  async (t) => {
    const { machine, consensus, stopped, heard } = setUp();
    consensus.lead();
    consensus.commitForeign(encodeFrames('a', [{ number: 1, content: pageOne(1, 1) }]));
    consensus.commitForeign(Buffer.alloc(16, 0xff));
    consensus.commitForeign(encodeFrames('a', [{ number: 1, content: pageOne(1, 2) }]));

    t.equal(stopped.length, 1);
    t.match(stopped[0], /log entry 2 cannot be applied/);
    t.equal(machine.stopped, stopped[0]);
    t.equal(machine.appliedIndex, 1);
    t.equal(machine.leadingTerm, undefined);
    t.strictSame(heard, ['ready', 'lost']);
    const replica = machine.replicas.get('a');
    t.equal(replica && markOf(replica.database), 1);
    // Raft keeps running, but taking a snapshot must fail, because the snapshot would hide that the
    // databases are missing an entry.
    await t.rejects(oneOf(machine.takeSnapshot().chunks()), /entry 2 cannot be applied/);
  },
);

async function oneOf(chunks: AsyncIterable<Uint8Array>): Promise<Uint8Array | undefined> {
  for await (const chunk of chunks) return chunk;
  return undefined;
}

t.test('the number of databases is limited, and empty databases do not count', (t) => {
  const { machine, consensus } = setUp();
  for (const name of ['p', 'q', 'r', 's', 't']) machine.open(name);
  for (const name of ['a', 'b', 'c']) {
    t.ok(machine.mayCreate, name);
    consensus.commitForeign(encodeFrames(name, [{ number: 1, content: pageOne(1, 1) }]));
  }
  t.notOk(machine.mayCreate);
  consensus.commitForeign(encodeFrames('d', [{ number: 1, content: pageOne(1, 1) }]));
  t.ok(machine.replicas.get('d')?.replicated, 'an entry of another leader is applied anyway');
  t.end();
});

t.test(
  'a restored snapshot replaces all databases, and later entries are applied after it',
  async (t) => {
    const source = setUp();
    source.consensus.commitForeign(encodeFrames('kept', [{ number: 1, content: pageOne(1, 5) }]));
    source.machine.open('opened and never written');
    const data = source.machine.takeSnapshot();
    const chunks: Uint8Array[] = [];
    const reading = (async () => {
      for await (const chunk of data.chunks()) chunks.push(chunk);
    })();
    await drive(source.clock, reading);
    const bytes = Buffer.concat(chunks);
    t.equal(bytes.length, data.sizeBytes);
    data.release();

    const { machine, consensus, clock } = setUp();
    consensus.commitForeign(encodeFrames('kept', [{ number: 1, content: pageOne(1, 1) }]));
    consensus.commitForeign(encodeFrames('gone', [{ number: 1, content: pageOne(1, 1) }]));
    const snapshot = { meta: meta(20), data: contentOf(bytes) };
    const restored = machine.restore(snapshot);
    t.ok(machine.restoring);
    const later = encodeFrames('later', [{ number: 1, content: pageOne(1, 8) }]);
    machine.apply([
      {
        entry: { index: 21 as Index, term: 1 as Term, type: 'command', data: later },
        ticket: undefined,
      },
    ]);
    t.notOk(machine.replicas.has('later'));
    await drive(clock, restored);

    t.strictSame([...machine.replicas.keys()], ['kept', 'later']);
    const kept = machine.replicas.get('kept');
    t.equal(kept && markOf(kept.database), 5);
    t.equal(machine.appliedIndex, 21);
  },
);

t.test('a snapshot that cannot be read stops the state machine', async (t) => {
  const { machine, consensus, stopped, clock } = setUp();
  const data = contentOf(Buffer.alloc(8, 7));
  const restore = (): Promise<void> => drive(clock, machine.restore({ meta: meta(5), data }));
  await t.rejects(restore(), { name: 'WireError' });
  t.same(stopped, [], 'at a start Raft may find another snapshot');
  consensus.loseLeadership();
  await t.rejects(restore(), { name: 'WireError' });
  t.match(stopped[0], /snapshot of entry 5 cannot be read/);
});

t.test('a checkpoint that a restore does not use is released', async (t) => {
  const { machine, clock } = setUp();
  const released: number[] = [];
  // Neither checkpoint is used, but both must be released. The first restore is superseded before
  // it starts, and this state machine cannot open the second one's checkpoint.
  const restores = [10, 20].map((index) =>
    machine.restore(
      { meta: meta(index), data: contentOf(headOf(0)) },
      { path: 'checkpoint', databases: [], release: () => void released.push(index) },
    ),
  );
  await drive(clock, Promise.all(restores));
  t.strictSame(released, [10, 20]);
});

t.test('after a start writers wait while too much of the log is in no snapshot', async (t) => {
  const entry = (mark: number): Buffer =>
    encodeFrames('data', [{ number: 1, content: pageOne(1, mark) }]);
  const bytes = entry(1).length;
  const { machine, consensus } = setUp({ repeatedLogBytes: 2 * bytes });
  for (let mark = 1; mark <= 2; mark++) consensus.commitForeign(entry(mark));
  const early = machine.takeSnapshot();
  for (let mark = 3; mark <= 4; mark++) consensus.commitForeign(entry(mark));
  const late = machine.takeSnapshot();
  consensus.commitForeign(entry(5));
  consensus.lead();
  const replica = machine.open('data');
  let hasHeard = false;
  replica.onCapacity = () => {
    hasHeard = true;
  };
  t.notOk(replica.hasCapacity);
  early.release();
  t.notOk(replica.hasCapacity, 'three entries are left');
  late.release();
  t.ok(replica.hasCapacity);
  t.ok(hasHeard);
  t.end();
});
