import t from 'tap';
import type { Index, Term } from '../../src/base/ids.ts';
import {
  encodeFrames,
  encodePart,
  pageBytes,
  withTransactionCount,
} from '../../src/protocol/commands.ts';
import type { Applied, Ticket, Transition } from '../../src/raft/events.ts';
import { SqlStateMachine } from '../../src/replica/state-machine.ts';
import { encoded } from '../../src/vfs/checkpoint/unencoded-part.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import type { Database } from '../../src/vfs/versions/database.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';

const limits = { maxDatabases: 9, maxSpeculativeTransactions: 100, maxSpeculativePages: 10_000 };
const entryPages = 2;

/** A state machine, and the log that the test writes for it. */
class Server {
  readonly store = new PageStore({ entryPages });
  readonly stopped: string[] = [];
  readonly proposed: { readonly ticket: Ticket; readonly command: Buffer }[] = [];
  readonly machine: SqlStateMachine;
  readonly #clock = new VirtualClock();
  #index = 0;
  #ticket = 0;

  constructor() {
    this.store.takesParts = true;
    this.machine = new SqlStateMachine({
      clock: this.#clock,
      store: this.store,
      limits,
      onStopped: (reason) => this.stopped.push(reason),
    });
    this.machine.proposeTo({
      propose: (_term, command) => {
        this.proposed.push({ ticket: ++this.#ticket, command: encoded(command) });
        return this.#ticket;
      },
    });
  }

  become(state: Transition['state'], term: number, more: Partial<Transition> = {}): void {
    const leader = undefined;
    const configuration = { servers: [] };
    const ready = state === 'leader';
    const place = { state, term: term as Term, leader, ready, transferring: false, configuration };
    this.machine.transition({ ...place, ...more });
    this.#endTurn();
  }

  apply(term: number, ...commands: readonly (Buffer | Ticket)[]): void {
    const entries = commands.map((command): Applied => {
      const index = ++this.#index as Index;
      const isOwn = typeof command === 'number';
      const data = isOwn ? Buffer.alloc(0) : command;
      const entry = { index, term: term as Term, type: 'command', data } as const;
      return { entry, ticket: isOwn ? command : undefined };
    });
    this.machine.apply(entries);
    this.#endTurn();
  }

  /**
   * Runs all pending event loop turns, since each part of a large transaction is proposed in a
   * separate turn.
   */
  #endTurn(): void {
    while (this.#clock.runNext(this.#clock.now()));
  }

  /** Applies a barrier, the no-op log entry with which a new leader starts its term. */
  barrier(term: number): void {
    const entry = { index: ++this.#index as Index, term: term as Term, data: Buffer.alloc(8) };
    this.machine.apply([{ entry: { ...entry, type: 'barrier' }, ticket: undefined }]);
  }

  /** Changes `pageCount` pages of a database in one transaction. */
  write(name: string, pageCount: number, mark: number, made?: Buffer): Database {
    const { database } = this.machine.replicas.get(name) ?? this.machine.open(name);
    const { memory } = this.store;
    const slots = new Map<number, number>();
    for (const { content, number } of pagesOf(pageCount, mark)) {
      const slot = memory.take();
      memory.page(slot).set(content);
      slots.set(number, slot);
    }
    this.machine.submit(database.publish(slots, pageCount), undefined, made);
    this.#endTurn();
    return database;
  }

  /**
   * Returns the marker value that each page of a database holds in its committed version, which
   * shows which transaction last wrote the page.
   */
  marks(name: string): number[] | undefined {
    const replica = this.machine.replicas.get(name);
    if (replica?.replicated !== true) return undefined;
    const image = replica.database.pinCommitted();
    const page = Buffer.alloc(pageBytes);
    const marks = Array.from({ length: image.pageCount }, (_, at) => {
      image.copyPage(at + 1, page, 0);
      return page[200] ?? 0;
    });
    image.release();
    return marks;
  }
}

function pagesOf(pageCount: number, mark: number) {
  return Array.from({ length: pageCount }, (_, at) => {
    const content = Buffer.alloc(pageBytes, mark);
    if (at === 0) content.writeUInt32BE(pageCount, 28);
    return { number: at + 1, content };
  });
}

/**
 * Builds the log entries of a large transaction, split into parts of `entryPages` pages as a leader
 * would split them.
 */
function partsOf(name: string, pageCount: number, mark: number): Buffer[] {
  const pages = pagesOf(pageCount, mark);
  const count = Math.ceil(pageCount / entryPages);
  return Array.from({ length: count }, (_, number) =>
    encodePart(
      { name, number, last: number === count - 1 },
      pages.slice(number * entryPages, (number + 1) * entryPages),
    ),
  );
}

const small = (name: string, mark: number): Buffer => encodeFrames(name, pagesOf(1, mark));

t.test('a follower shows nothing of a large transaction before its last part', (t) => {
  const server = new Server();
  server.become('follower', 1);
  const [first, second, last] = partsOf('big', 5, 7);
  server.apply(1, small('big', 1), first ?? 0, small('other', 2), second ?? 0);
  t.strictSame(server.marks('big'), [1]);
  t.strictSame(server.marks('other'), [2]);
  server.apply(1, last ?? 0);
  t.strictSame(server.marks('big'), [7, 7, 7, 7, 7]);
  t.strictSame(server.stopped, []);
  t.end();
});

t.test('a new leader ends the transactions of the last one', (t) => {
  const server = new Server();
  server.become('follower', 1);
  const before = server.store.livePages;
  const [first, second] = partsOf('new', 5, 7);
  server.apply(1, first ?? 0, second ?? 0);
  server.barrier(2);
  t.equal(server.machine.replicas.size, 0, 'a database that was never committed is gone');
  t.equal(server.store.livePages, before, 'its pages are free');
  server.apply(2, ...partsOf('new', 3, 8));
  t.strictSame(server.marks('new'), [8, 8, 8]);
  t.strictSame(server.stopped, []);
  t.end();
});

t.test('a part that does not follow the one before stops the server', (t) => {
  const server = new Server();
  server.become('follower', 1);
  const [first, , last] = partsOf('big', 5, 7);
  server.apply(1, first ?? 0, last ?? 0);
  t.match(server.stopped, [/part 2 of a transaction follows 1 parts/]);
  t.end();
});

t.test('a leader sends a few parts at a time, and small writes of others between them', (t) => {
  const server = new Server();
  const follower = new Server();
  server.become('leader', 1);
  follower.become('follower', 1);
  server.write('big', 20, 7);
  t.equal(server.proposed.length, 4);
  server.write('other', 1, 2);
  server.write('big', 1, 8);
  t.equal(server.proposed.length, 5, 'a write to the same database waits');
  for (let done = 0; done < server.proposed.length; done++) {
    const { command, ticket } = server.proposed[done] ?? { command: Buffer.alloc(0), ticket: 0 };
    server.apply(1, ticket);
    follower.apply(1, command);
    t.strictSame(follower.marks('big'), server.marks('big'));
  }
  t.equal(server.proposed.length, 10 + 2);
  t.strictSame(server.marks('big'), [8]);
  t.strictSame(follower.marks('other'), [2]);
  t.equal(server.machine.committing, false);
  t.strictSame([...server.stopped, ...follower.stopped], []);
  t.end();
});

t.test('fewer parts are on their way while others write', (t) => {
  const server = new Server();
  server.become('leader', 1);
  server.write('other', 1, 2);
  server.write('big', 20, 7);
  t.equal(server.proposed.length, 1 + 2);
  server.apply(1, 1, 2, 3);
  t.equal(server.proposed.length, 3 + 2);
  t.end();
});

t.test('parts are made of the pages where they are, unless a member knows no parts', (t) => {
  const server = new Server();
  server.become('leader', 1);
  server.write('big', 5, 7);
  t.strictSame(
    server.proposed.map(({ command }) => command),
    partsOf('big', 5, 7),
  );
  server.store.takesParts = false;
  server.write('other', 5, 7);
  t.strictSame(
    server.proposed[3]?.command,
    withTransactionCount(encodeFrames('other', pagesOf(5, 7)), 1),
  );
  const made = encodeFrames('third', pagesOf(5, 7));
  server.store.takesParts = true;
  server.write('third', 5, 7, made);
  t.equal(server.proposed[4]?.command.buffer, made.buffer, 'what an SQL thread has encoded');
  t.equal(server.proposed.length, 5);
  t.end();
});

t.test('a former leader completes its own transaction when the next leader has the rest', (t) => {
  for (const committed of [0, 1, 2, 3]) {
    const server = new Server();
    server.become('leader', 1);
    const database = server.write('big', 9, 7);
    // In one case, pin the uncommitted version of the database as a reader would, just before the
    // loss of leadership drops it.
    if (committed === 2) database.pin(database.head);
    for (let part = 0; part < committed; part++) server.apply(1, part + 1);
    server.become('follower', 2);
    t.equal(server.marks('big'), undefined);
    server.apply(1, ...partsOf('big', 9, 7).slice(committed));
    t.strictSame(server.marks('big'), Array(9).fill(7), `${committed} parts`);
    server.barrier(2);
    t.strictSame(server.marks('big'), Array(9).fill(7));
    t.strictSame(server.stopped, []);
  }
  t.end();
});

t.test('nothing stays of a transaction whose leader is lost', (t) => {
  const server = new Server();
  const free = server.store.livePages;
  server.become('leader', 1);
  const replica = server.machine.open('big');
  server.write('big', 9, 7);
  server.apply(1, 1, 2);
  server.become('follower', 2);
  server.barrier(2);
  server.machine.close(replica);
  t.equal(server.machine.replicas.size, 0);
  t.equal(server.store.livePages, free);
  server.become('leader', 3);
  server.write('big', 3, 9);
  server.apply(3, server.proposed.at(-2)?.ticket ?? 0, server.proposed.at(-1)?.ticket ?? 0);
  t.strictSame(server.marks('big'), [9, 9, 9]);
  t.end();
});

t.test('parts wait while leadership is handed over, and continue if it stays', (t) => {
  const server = new Server();
  server.become('leader', 1);
  server.write('big', 20, 7);
  server.become('leader', 1, { transferring: true });
  server.apply(1, 1, 2, 3, 4);
  t.equal(server.proposed.length, 4);
  server.become('leader', 1);
  t.equal(server.proposed.length, 8);
  t.end();
});

t.test('transactions without parts are as before when a member does not know parts', (t) => {
  const server = new Server();
  server.store.takesParts = false;
  server.become('leader', 1);
  server.write('big', 20, 7);
  t.ok(
    server.proposed[0]?.command.equals(
      withTransactionCount(encodeFrames('big', pagesOf(20, 7)), 1),
    ),
  );
  t.end();
});
