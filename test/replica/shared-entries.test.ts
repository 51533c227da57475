import t from 'tap';
import type { Term } from '../../src/base/ids.ts';
import { type Command, decodeCommand, pageBytes } from '../../src/protocol/commands.ts';
import type { Transition } from '../../src/raft/events.ts';
import { maxSharedPages } from '../../src/replica/outgoing.ts';
import type { Proposer } from '../../src/replica/proposer.ts';
import { SqlStateMachine } from '../../src/replica/state-machine.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import type { Database } from '../../src/vfs/versions/database.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { FakeConsensus } from '../support/fake-consensus.ts';

const entryPages = 5;

/** A leader whose proposals are sent in batches when the test says so. */
class Leader {
  readonly consensus = new FakeConsensus();
  readonly machine: SqlStateMachine;
  readonly store: PageStore;
  readonly #clock = new VirtualClock();

  constructor(limits = { entryPages }) {
    this.store = new PageStore(limits);
    this.store.takesParts = true;
    this.machine = new SqlStateMachine({
      clock: this.#clock,
      store: this.store,
      limits: { maxDatabases: 9, maxSpeculativeTransactions: 100, maxSpeculativePages: 1000 },
      onStopped: (reason) => {
        throw new Error(reason);
      },
    });
    this.consensus.machine = this.machine;
    this.consensus.committing = false;
    const proposer: Proposer = {
      propose: (term, command) => this.consensus.propose(term, command),
      batches: { send: () => {}, reads: () => 0 },
    };
    this.machine.proposeTo(proposer);
    this.consensus.lead();
  }

  /** Writes pages, given as a map from page number to fill byte. */
  write(
    name: string,
    pages: Readonly<Record<number, number>>,
    pageCount = 4,
    cookie = 0,
  ): Database {
    const { database } = this.machine.replicas.get(name) ?? this.machine.open(name);
    const slots = new Map<number, number>();
    for (const [number, mark] of Object.entries(pages)) {
      const slot = this.store.memory.take();
      const page = this.store.memory.page(slot).fill(mark);
      if (number === '1') {
        const header = new DataView(page.buffer, page.byteOffset);
        header.setUint32(28, pageCount);
        header.setUint32(40, cookie);
      }
      slots.set(Number(number), slot);
    }
    this.machine.submit(database.publish(slots, pageCount), `write ${Object.values(pages)}`);
    return database;
  }

  leave(): void {
    while (this.#clock.runNext(this.#clock.now()));
  }

  /** Describes each proposed command by its database, and its pages with their fill bytes. */
  get entries(): readonly string[] {
    return this.consensus.proposed.map((command) => describe(decodeCommand(command)));
  }
}

function describe(command: Command): string {
  if (!('pages' in command)) return command.kind;
  const pages = command.pages.map(({ content, number }) => `${number}=${content[pageBytes - 1]}`);
  return `${command.kind} ${'name' in command ? command.name : ''}: ${pages.sort().join(' ')}`;
}

t.test(
  'transactions that leave together are one entry, with the newest content of each page',
  (t) => {
    const leader = new Leader();
    const database = leader.write('app', { 1: 1, 2: 1 });
    leader.write('app', { 2: 2, 3: 2 });
    leader.write('app', { 3: 3 });
    t.same(leader.entries, [], 'nothing leaves before its batch');
    t.ok(leader.machine.committing);
    leader.leave();
    t.same(leader.entries, ['frames app: 1=1 2=2 3=3']);
    t.equal(database.speculativeCount, 3);
    leader.consensus.commit();
    t.equal(database.speculativeCount, 0);
    t.equal(database.committedVersion, database.headVersion);
    t.notOk(leader.machine.committing);
    t.end();
  },
);

t.test('the log has the transactions of all databases in their order', (t) => {
  const leader = new Leader();
  leader.write('a', { 1: 1 });
  leader.write('b', { 1: 2 });
  leader.write('a', { 2: 3 });
  leader.write('a', { 2: 4 });
  leader.leave();
  t.same(leader.entries, ['frames a: 1=1', 'frames b: 1=2', 'frames a: 2=4']);
  t.end();
});

t.test('a transaction that makes the database smaller has an entry of its own', (t) => {
  const leader = new Leader();
  leader.write('app', { 1: 1, 4: 1 });
  leader.write('app', { 1: 2 }, 3);
  leader.write('app', { 1: 3 }, 4);
  leader.write('app', { 1: 4 }, 4);
  leader.leave();
  t.same(leader.entries, ['frames app: 1=1 4=1', 'frames app: 1=2', 'frames app: 1=4']);
  t.end();
});

t.test('a schema change or a bulk write has an entry of its own', (t) => {
  const length = maxSharedPages + 1;
  const size = length + 1;
  const leader = new Leader({ entryPages: 4 * size });
  const bulk = Object.fromEntries(Array.from({ length }, (_, at) => [at + 2, 5]));
  leader.write('app', { 1: 1 }, size);
  leader.write('app', { 1: 2 }, size, 1);
  leader.write('app', { 1: 3 }, size, 1);
  leader.write('app', { 2: 4 }, size);
  leader.write('app', bulk, size);
  leader.write('app', { 2: 6 }, size);
  leader.leave();
  const onlyBulk = new RegExp(`:( \\d+=5){${length}}$`);
  t.match(leader.entries, [/: 1=1$/, /: 1=2$/, /: 1=3 2=4$/, onlyBulk, /: 2=6$/]);
  t.end();
});

t.test('an entry does not become larger than a part of a transaction', (t) => {
  const leader = new Leader();
  leader.write('app', { 1: 1, 2: 1 });
  leader.write('app', { 3: 2, 4: 2 });
  leader.write('app', { 2: 3, 3: 3 });
  leader.leave();
  t.same(leader.entries, ['frames app: 1=1 2=1 3=2 4=2', 'frames app: 2=3 3=3']);
  t.end();
});

t.test('a large transaction leaves after those that were there before it', (t) => {
  const leader = new Leader();
  leader.write('app', { 1: 1 }, 9);
  leader.write('app', { 1: 2, 2: 2, 3: 2, 4: 2, 5: 2, 6: 2 }, 9);
  leader.leave();
  t.same(leader.entries.slice(0, 2), ['frames app: 1=1', 'part app: 1=2 2=2 3=2 4=2 5=2']);
  t.end();
});

t.test('when leadership is lost, what has gathered is dropped', (t) => {
  const leader = new Leader();
  const database = leader.write('app', { 1: 1 });
  const lost: Partial<Transition> = { state: 'follower', term: 9 as Term, ready: false };
  leader.consensus.become(lost);
  leader.leave();
  t.same(leader.entries, []);
  t.equal(database.speculativeCount, 0);
  t.end();
});
