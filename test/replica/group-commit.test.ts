import t from 'tap';
import { manyStatements, maxBatchesInFlight } from '../../src/replica/group-commit.ts';
import { SqlStateMachine } from '../../src/replica/state-machine.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { FakeConsensus } from '../support/fake-consensus.ts';

/**
 * Creates a leader whose Raft runs on its own thread, and records the tickets of each batch that it
 * sends.
 */
function bench() {
  const clock = new VirtualClock();
  clock.nextTurn = (run) => void clock.after(0, run);
  const store = new PageStore();
  const machine = new SqlStateMachine({
    clock,
    store,
    limits: { maxDatabases: 1000, maxSpeculativeTransactions: 100, maxSpeculativePages: 1000 },
    onStopped: (reason) => t.fail(reason),
  });
  const consensus = new FakeConsensus();
  consensus.machine = machine;
  consensus.committing = false;
  const batches: number[][] = [];
  const load = { reads: 0 };
  const tickets: number[] = [];
  machine.proposeTo({
    propose(term, command) {
      const ticket = consensus.propose(term, command);
      tickets.push(ticket);
      return ticket;
    },
    batches: { send: () => batches.push(tickets.splice(0)), reads: () => load.reads },
  });
  consensus.lead();
  let databases = 0;
  /**
   * Writes one transaction to the database `name`. By default, each call uses a new database, so
   * that its transaction gets a log entry of its own.
   */
  const write = (name = `database ${++databases}`): void => {
    const { database } = machine.open(name);
    const slot = store.memory.take();
    const page = store.memory.page(slot).fill(1);
    new DataView(page.buffer, page.byteOffset).setUint32(28, 1);
    machine.submit(database.publish(new Map([[1, slot]]), 1));
  };
  const turn = (): void => {
    while (clock.runNext(clock.now()));
  };
  const writeInTurns = (count: number, name?: string): void => {
    for (let left = count; left > 0; left--) {
      write(name);
      turn();
    }
  };
  return { batches, consensus, load, turn, write, writeInTurns };
}

/** The batches that fill the pipeline when each turn has one transaction, and the next ticket. */
const inFlight = Array.from({ length: maxBatchesInFlight }, (_, at) => [at + 1]);
const next = maxBatchesInFlight + 1;

t.test('all transactions of one turn are one batch', async (t) => {
  const { batches, turn, write } = bench();
  write();
  write();
  turn();
  t.same(batches, [[1, 2]]);
});

t.test('when the pipeline is full, the next batch waits for a commit', async (t) => {
  const { batches, consensus, turn, writeInTurns } = bench();
  writeInTurns(maxBatchesInFlight + 3);
  t.same(batches, inFlight);
  consensus.commit(1);
  turn();
  t.same(batches, [...inFlight, [next, next + 1, next + 2]]);
});

t.test('a busy main thread has one batch on its way', async (t) => {
  const { batches, consensus, load, turn, writeInTurns } = bench();
  writeInTurns(1);
  load.reads += manyStatements;
  writeInTurns(3);
  t.same(batches, [[1]]);
  consensus.commit(1);
  turn();
  t.same(batches, [[1], [2, 3, 4]]);
});

t.test('transactions of one database that wait for a batch become one entry', async (t) => {
  const { batches, consensus, turn, writeInTurns } = bench();
  writeInTurns(maxBatchesInFlight + 3, 'app');
  t.same(batches, inFlight);
  consensus.commit(1);
  turn();
  t.same(batches, [...inFlight, [next]]);
});

t.test('all transactions leave at once when a handover begins', async (t) => {
  const { batches, consensus, writeInTurns } = bench();
  writeInTurns(maxBatchesInFlight + 2);
  consensus.become({ transferring: true });
  t.same(batches, [...inFlight, [next, next + 1]]);
});

t.test('the batches of a lost leadership do not hold up those of the next one', async (t) => {
  const { batches, consensus, turn, write, writeInTurns } = bench();
  writeInTurns(1);
  write();
  consensus.loseLeadership();
  turn();
  t.same(batches, [[1]], 'the batch of the unfinished turn is dropped');
  consensus.lead();
  writeInTurns(maxBatchesInFlight + 1);
  t.same(batches, [...inFlight, [next]]);
});
