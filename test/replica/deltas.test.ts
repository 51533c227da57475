import t from 'tap';
import { decodeCommand, pageBytes } from '../../src/protocol/commands.ts';
import { deltaArenaBytes } from '../../src/protocol/delta-arena.ts';
import { SqlStateMachine } from '../../src/replica/state-machine.ts';
import { crc } from '../../src/storage/disk/crc.ts';
import { deltaCodec } from '../../src/storage/log/delta-codec.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { FakeConsensus } from '../support/fake-consensus.ts';

class Server {
  readonly consensus = new FakeConsensus();
  readonly store = new PageStore({}, { pageChecksum: crc });
  readonly machine: SqlStateMachine;

  constructor(leads: boolean) {
    this.store.takesDeltas = () => true;
    this.machine = new SqlStateMachine({
      clock: new VirtualClock(),
      store: this.store,
      limits: { maxDatabases: 9, maxSpeculativeTransactions: 100, maxSpeculativePages: 1000 },
      deltaCodec: deltaCodec(),
      onStopped: () => {},
    });
    this.consensus.machine = this.machine;
    this.consensus.committing = false;
    this.machine.proposeTo(this.consensus);
    if (leads) this.consensus.lead();
  }

  get database() {
    return (this.machine.replicas.get('app') ?? this.machine.open('app')).database;
  }

  /** Shifts the contents of these pages, so that replaying the change would shift them again. */
  write(numbers: readonly number[], pageCount: number): void {
    const { database, store } = this;
    const slots = new Map<number, number>();
    for (const number of [1, ...numbers]) {
      const slot = store.memory.take();
      const page = store.memory.page(slot);
      page.set(database.page(number, database.head) ?? newPage(number));
      page.copyWithin(107, 100, 3000);
      if (number === 1) new DataView(page.buffer, page.byteOffset).setUint32(28, pageCount);
      slots.set(number, slot);
    }
    this.machine.submit(database.publish(slots, pageCount));
  }

  get kinds(): string {
    return this.consensus.proposed.map((command) => decodeCommand(command).kind).join(' ');
  }

  /** Applies another server's commands as one batch. */
  apply(commands: readonly Buffer[]): void {
    this.consensus.apply(commands.map((command) => this.consensus.entry(command, undefined)));
  }

  get image(): Buffer {
    const image = this.database.pinCommitted();
    const bytes = Buffer.alloc(image.pageCount * pageBytes);
    for (let at = 0; at < image.pageCount; at++) image.copyPage(at + 1, bytes, at * pageBytes);
    image.release();
    return bytes;
  }
}

function newPage(number: number): Buffer {
  const words = Array.from({ length: 600 }, (_, at) =>
    ((at * number * 7919) % 100_003).toString(36),
  );
  return Buffer.alloc(pageBytes, words.join());
}

t.test('deltas on uncommitted versions survive shrinking, holes and deletion', (t) => {
  const leader = new Server(true);
  leader.write([2, 3, 4], 4);
  leader.write([3, 4], 4);
  leader.write([2], 2);
  leader.write([2, 5], 5);
  leader.write([3, 4], 5);
  leader.machine.submit(leader.database.publishDeletion());
  leader.write([2], 2);
  leader.write([2], 2);
  leader.consensus.commit();
  // Whether a write into a hole is worth a delta depends on tuning.
  t.match(leader.kinds, /^frames delta delta delta \w+ frames frames delta$/);
  const [together, singly] = [new Server(false), new Server(false)];
  together.apply(leader.consensus.proposed);
  for (const command of leader.consensus.proposed) singly.apply([command]);
  for (const follower of [together, singly]) {
    t.equal(follower.machine.stopped, undefined);
    t.ok(follower.image.equals(leader.image));
  }
  t.end();
});

t.test('a batch of deltas may be larger than the memory that they are expanded in', (t) => {
  const [leader, follower] = [new Server(true), new Server(false)];
  const pageCount = deltaArenaBytes / pageBytes;
  for (let step = 0; step < 2 * pageCount; step++) {
    leader.write([2, 3 + (step % (pageCount - 2))], pageCount);
    leader.consensus.commit();
  }
  t.match(leader.kinds, /^frames( delta)+$/);
  follower.apply(leader.consensus.proposed);
  t.equal(follower.machine.stopped, undefined);
  t.ok(follower.image.equals(leader.image));
  t.end();
});

t.test('a delta that is replayed twice stops the server, and changes nothing', (t) => {
  const [leader, follower] = [new Server(true), new Server(false)];
  leader.write([2], 2);
  leader.write([2], 2);
  leader.consensus.commit();
  const [first, second] = leader.consensus.proposed;
  follower.apply([first, second, second, first]);
  t.match(follower.machine.stopped, 'log entry 3 cannot be applied: the delta does not match');
  t.equal(follower.machine.mismatchIndex, 3);
  t.equal(follower.machine.appliedIndex, 2);
  t.ok(follower.image.equals(leader.image));
  t.end();
});

t.test('a page that is corrupted in the memory of the leader is no base', (t) => {
  const [leader, follower] = [new Server(true), new Server(false)];
  leader.write([2], 2);
  leader.database.page(2, leader.database.head)[1000] ^= 1;
  leader.write([2], 2);
  leader.consensus.commit();
  follower.apply(leader.consensus.proposed);
  t.equal(leader.kinds, 'frames delta');
  t.equal(follower.machine.stopped, undefined);
  t.ok(follower.image.equals(leader.image));
  t.end();
});

t.test('pages are whole while a member is being added, or does not accept deltas', async (t) => {
  const leader = new Server(true);
  leader.write([2], 2);
  const change = Promise.reject(new Error('refused'));
  leader.machine.holdFormats(change);
  leader.write([2], 2);
  await change.catch(() => {});
  leader.write([2], 2);
  leader.store.takesDeltas = () => false;
  leader.write([2], 2);
  t.equal(leader.kinds, 'frames frames delta frames');
});

t.test('a page keeps the checksum of its commit on every server', (t) => {
  const [leader, follower] = [new Server(true), new Server(false)];
  leader.write([2, 3], 3);
  leader.write([2, 3], 3);
  leader.consensus.commit();
  follower.apply(leader.consensus.proposed);
  t.equal(leader.kinds, 'frames delta');
  for (const { database } of [leader, follower]) {
    const image = database.pinCommitted();
    const wanted = [1, 2, 3].map((number) => crc(database.page(number, database.committed)));
    t.same(image.checksumsOf([1, 2, 3]), wanted);
    image.release();
  }
  t.end();
});
