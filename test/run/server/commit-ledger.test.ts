import t from 'tap';
import { ledgerDatabase } from '../../../src/protocol/internal-files.ts';
import { CommitLedger } from '../../../src/run/server/state/commit-ledger.ts';
import {
  databaseKey,
  ledgerCapacity,
  pagesWithRecord,
} from '../../../src/run/server/state/ledger-file.ts';
import { headerPage, machineWithConsensus } from '../../replica/state-support.ts';

/** Creates a leader whose database `app` has the given change counter. */
function setUp(counter = 1) {
  const { consensus, machine, propose, receive } = machineWithConsensus();
  const ledger = new CommitLedger(machine);
  const counters = new Map([['app', counter]]);
  receive('app', [headerPage(1, { counter })]);
  consensus.lead();
  const open = (name = 'app') => machine.open(name).database;
  const setCounter = (counter: number, name = 'app') => {
    counters.set(name, counter);
    propose(name, headerPage(1, { counter }));
    consensus.commit();
  };
  const announce = (writer: bigint, sequence: number, name = 'app') => {
    ledger.announce(open(name), { writer, sequence });
    consensus.commit();
  };
  return {
    consensus,
    ledger,
    announce,
    setCounter,
    commit(writer: bigint, sequence: number, name = 'app') {
      announce(writer, sequence, name);
      setCounter(((counters.get(name) ?? 1) + 1) >>> 0, name);
    },
    outcome: (writer: bigint, sequence: number, since = 0) =>
      ledger.outcomeOf(open(), { writer, sequence }, since),
    /** Appends records of another database, up to the given serial. */
    fillUpTo(last: number) {
      const database = open(ledgerDatabase);
      const pages = new Map();
      const read = (number) => pages.get(number)?.content ?? database.page(number, database.head);
      for (let serial = ledger.position() + 1; serial <= last; serial++) {
        const record = { serial, database: 0n, writer: 0n, sequence: 1, counter: 1 };
        for (const page of pagesWithRecord(read, record).pages) pages.set(page.number, page);
      }
      database.applyRemote([...pages.values()]);
    },
    ledgerFile: () => open(ledgerDatabase),
  };
}

t.test('consecutive commits of one writer share a record, even if the counter wraps', (t) => {
  const { commit, ledger, outcome } = setUp(2 ** 32 - 2);
  t.strictSame([ledger.position(), outcome(7n, 1)], [0, 'absent']);
  for (const sequence of [1, 2, 3]) commit(7n, sequence);
  t.equal(ledger.position(), 1);
  t.strictSame([outcome(7n, 3), outcome(7n, 4), outcome(8n, 1)], ['stored', 'absent', 'absent']);
  t.end();
});

t.test('another writer, a skipped sequence number or a new term starts a record', (t) => {
  const { commit, consensus, ledger } = setUp();
  commit(7n, 1);
  commit(8n, 2);
  t.equal(ledger.position(), 2);
  commit(8n, 4);
  t.equal(ledger.position(), 3);
  consensus.lead();
  commit(8n, 5);
  t.equal(ledger.position(), 4);
  t.end();
});

t.test('a commit is not credited with those of other writers or databases', (t) => {
  const { announce, commit, outcome } = setUp();
  commit(7n, 1);
  announce(7n, 2);
  commit(8n, 1);
  commit(7n, 3, 'other');
  t.strictSame([outcome(7n, 1), outcome(7n, 2), outcome(8n, 1)], ['stored', 'absent', 'stored']);
  announce(9n, 1);
  t.equal(outcome(9n, 1), 'absent');
  t.end();
});

t.test('a record covers commits until 1000 records follow it, and is found that long', (t) => {
  const { commit, fillUpTo, ledger, outcome } = setUp();
  fillUpTo(1);
  commit(7n, 1);
  fillUpTo(1001);
  commit(7n, 2);
  t.strictSame([ledger.position(), outcome(7n, 2, 1001)], [1001, 'stored']);
  fillUpTo(1002);
  t.equal(outcome(7n, 3, 1002), 'absent');
  commit(7n, 3);
  t.equal(ledger.position(), 1003);
  t.end();
});

t.test('the outcome is unknown if the database was dropped', (t) => {
  const { commit, outcome, setCounter } = setUp(5);
  commit(7n, 1);
  setCounter(4);
  t.equal(outcome(7n, 1), 'unknown');
  t.end();
});

t.test('the outcome is unknown if the records since the commit are overwritten', (t) => {
  const { fillUpTo, ledger, ledgerFile, outcome } = setUp();
  fillUpTo(1);
  const file = ledgerFile();
  const record = { serial: ledgerCapacity + 1, database: 0n, writer: 0n, sequence: 1, counter: 1 };
  file.applyRemote(pagesWithRecord((number) => file.page(number, file.head), record).pages);
  t.equal(ledger.position(), ledgerCapacity + 1);
  t.equal(outcome(7n, 1, 1), 'unknown');
  t.equal(outcome(7n, 1, ledgerCapacity + 1001), 'absent', 'older records are not searched');
  t.end();
});

t.test("a user's database under the ledger's name is not read as a ledger", (t) => {
  const { machine, receive } = machineWithConsensus();
  receive(ledgerDatabase);
  t.throws(() => new CommitLedger(machine).position(), { code: 'reservedDatabaseName' });
  t.end();
});

t.test('a database is identified by the FNV-1a hash of its name', (t) => {
  t.equal(databaseKey('foobar'), 0x85944171f73967e8n);
  t.end();
});
