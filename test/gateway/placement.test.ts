import t from 'tap';
import { SessionBug } from '../../src/base/assert.ts';
import { DqliteError } from '../../src/base/errors.ts';
import { place } from '../../src/gateway/execution/placement.ts';
import { noTransaction, transition } from '../../src/gateway/execution/transaction-state.ts';

/** Returns every object that takes one of the listed values for each key. */
function combinations(choices) {
  return Object.entries(choices).reduce(
    (all, [key, values]) => all.flatMap((one) => values.map((value) => ({ ...one, [key]: value }))),
    [{}],
  );
}

const either = [false, true];
const error = DqliteError.of('transactionAborted');
const events = [
  ...combinations({ kind: ['began'], phase: ['reading', 'optimistic'] }),
  { kind: 'began', phase: 'reading', name: 'A' },
  ...combinations({ action: ['savepoint', 'release', 'rollback-to'], name: ['B'] }).map(
    (control) => ({ kind: 'savepoint', control }),
  ),
  ...combinations({ kind: ['changed'], changes: ['rows', 'schema'] }),
  ...combinations({ kind: ['limited'], validation: ['replayOnThread', 'none'] }),
  ...combinations({ kind: ['locked', 'moved', 'ended'] }),
  ...combinations({ kind: ['aborted', 'commitFailed'], error: [error] }),
];

/** Follows every event from every state that can be reached with up to three savepoints. */
function explore() {
  const states = new Map([[JSON.stringify(noTransaction), noTransaction]]);
  const edges = [];
  for (const from of states.values()) {
    for (const event of events) {
      let to: object | undefined;
      try {
        to = transition(from, event);
      } catch (thrown) {
        if (!(thrown instanceof SessionBug)) throw thrown;
      }
      edges.push({ from, event, to });
      if (to !== undefined && (to.savepoints?.length ?? 0) <= 3) states.set(JSON.stringify(to), to);
    }
  }
  return { states: [...states.values()], edges };
}

const { edges, states } = explore();

/** Asserts that each rule holds wherever its premise does, and that its premise occurs. */
function check(t, cases, rules): void {
  for (const [name, [premise, holds]] of Object.entries(rules)) {
    const relevant = cases.filter(premise);
    t.ok(relevant.length > 0, `some case tests that ${name}`);
    t.same(relevant.filter((one) => !holds(one)).slice(0, 1), [], name);
  }
}

t.test('every transition of a transaction', (t) => {
  const rank = (order: string[], key: string) => (one) =>
    order.indexOf(one.to[key]) >= order.indexOf(one.from[key]);
  const staysOpen = ({ from, to }) => from.kind === 'open' && to?.kind === 'open';
  const isPossible = ({ event, from }) => {
    if (event.kind === 'ended') return true;
    if (event.kind === 'began') return from.kind !== 'open';
    if ('error' in event) return from.kind === 'open' || from.kind === 'aborted';
    return from.kind === 'open' && (event.kind !== 'moved' || from.place === 'main');
  };
  check(t, edges, {
    'exactly the impossible events are refused': [
      () => true,
      (one) => (one.to !== undefined) === isPossible(one),
    ],
    'it begins on the main thread, unchanged and open to validation': [
      ({ event, to }) => event.kind === 'began' && to,
      ({ event, to }) =>
        `${to.place} ${to.phase} ${to.changes} ${to.validation} ${to.savepoints}` ===
        `main ${event.phase} none replay ${event.name ?? ''}`,
    ],
    'it never comes back from a thread': [staysOpen, rank(['main', 'thread'], 'place')],
    'its phase only advances': [staysOpen, rank(['optimistic', 'reading', 'locked'], 'phase')],
    'it forgets no change': [staysOpen, rank(['none', 'rows', 'schema'], 'changes')],
    'it regains no validation': [
      staysOpen,
      rank(['replay', 'replayOnThread', 'none'], 'validation'),
    ],
    'only `locked` takes the lock': [
      (one) => staysOpen(one) && one.from.phase !== 'locked',
      ({ event, to }) => (to.phase === 'locked') === (event.kind === 'locked'),
    ],
    'only `moved` moves it': [
      (one) => staysOpen(one) && one.from.place === 'main',
      ({ event, to }) => (to.place === 'thread') === (event.kind === 'moved'),
    ],
    'a change is noted': [
      ({ event, to }) => event.kind === 'changed' && to,
      ({ event, to }) => to.changes === event.changes || to.changes === 'schema',
    ],
    'a limit takes effect': [
      ({ event, to }) => event.kind === 'limited' && to,
      ({ event, to }) => to.validation === event.validation || to.validation === 'none',
    ],
    'an optimistic transaction loses validation only for a reason': [
      (one) => staysOpen(one) && one.to.phase === 'optimistic' && one.event.kind !== 'limited',
      ({ from, to }) => to.validation === from.validation,
    ],
    'no thread has an optimistic transaction': [
      ({ to }) => to?.place === 'thread',
      ({ to }) => to.phase !== 'optimistic',
    ],
    'only an optimistic or unchanged transaction on the main thread is validated': [
      ({ to }) => to?.kind === 'open' && to.validation !== 'none',
      ({ to }) =>
        to.place === 'main' &&
        (to.phase === 'optimistic' || (to.phase === 'reading' && to.changes === 'none')),
    ],
    'an abort keeps the savepoints, by which the client ends it': [
      ({ event, to }) => event.kind === 'aborted' && to,
      ({ from, to }) => to.savepoints === from.savepoints && to.error === error,
    ],
  });
  t.end();
});

t.test('every placement of a statement', (t) => {
  const statements = combinations({
    work: ['query', 'write', 'end', 'other'],
    obstacle: [undefined, 'length', 'foreignCode'],
    isOnlyCompiled: either,
    usesTemporary: either,
    lacksView: either,
  });
  const sessions = combinations({
    foreignCode: ['none', 'stateless', 'stateful'],
    isRecordFull: either,
    movesEarly: either,
    hasRead: either,
    isWriting: either,
    mayLock: either,
  });
  const transactions = states.filter(({ savepoints }) => savepoints?.[0] === undefined);
  const cases = transactions.flatMap((transaction) =>
    sessions.flatMap((session) =>
      statements.map((statement) => {
        const route = place(statement, transaction, session);
        return { route, session, statement, transaction };
      }),
    ),
  );
  t.comment(`${cases.length} cases`);
  const is = (route: string) => (one) => one.route === route;
  const isHere = ({ transaction }) => transaction.place === 'main';
  const aloneInTransaction = (one) => isHere(one) && one.route === 'alone';
  const leavesAutocommit = ({ statement, transaction }) =>
    transaction.kind !== 'open' && statement.obstacle !== undefined;
  check(t, cases, {
    'a moved transaction takes exactly its own statements': [
      () => true,
      ({ route, transaction }) =>
        (route === 'transactionThread') === (transaction.place === 'thread'),
    ],
    'nothing with an obstacle runs on the main thread': [
      is('main'),
      ({ statement }) => statement.obstacle === undefined,
    ],
    'without an obstacle, only a full record or an early move leaves the main thread': [
      ({ statement, transaction }) => !statement.obstacle && transaction.place !== 'thread',
      ({ route, session, statement: { work }, transaction }) =>
        (route !== 'main') ===
        (transaction.kind === 'open' &&
          ((session.isRecordFull && work !== 'end') || (session.movesEarly && work === 'write'))),
    ],
    'outside a transaction, exactly what cannot write runs alone': [
      leavesAutocommit,
      ({ route, statement }) =>
        (route === 'alone') === (statement.work === 'query' || statement.isOnlyCompiled),
    ],
    'a write gives up the lock only if it is long, and no C extension would see it twice': [
      (one) => leavesAutocommit(one) && one.route !== 'alone',
      ({ route, session, statement }) =>
        route ===
        (statement.obstacle === 'length' && session.foreignCode !== 'stateful'
          ? 'optimistic'
          : 'locked'),
    ],
    "a transaction's statement never commits by itself": [
      isHere,
      ({ route }) => route !== 'optimistic' && route !== 'locked',
    ],
    'what runs beside its transaction changes nothing': [
      aloneInTransaction,
      ({ statement: { isOnlyCompiled, work } }) =>
        work === 'query' || (work === 'write' && isOnlyCompiled),
    ],
    'what runs beside its transaction sees all of that': [
      aloneInTransaction,
      ({ session, statement, transaction: { changes } }) =>
        changes !== 'schema' &&
        !statement.lacksView &&
        !(statement.usesTemporary && (changes !== 'none' || session.isWriting)),
    ],
    "C extensions see all of a writer's statements": [
      (one) => aloneInTransaction(one) && one.session.foreignCode === 'stateful',
      ({ transaction }) => transaction.changes === 'none' && transaction.phase !== 'locked',
    ],
    'a full record that will be replayed gets no further statement': [
      (one) => aloneInTransaction(one) && one.session.isRecordFull,
      ({ transaction }) => transaction.phase === 'optimistic' && transaction.changes === 'none',
    ],
    'a plain long query leaves its transaction where it is': [
      (one) =>
        isHere(one) &&
        one.statement.work === 'query' &&
        one.statement.obstacle &&
        !(one.statement.usesTemporary || one.statement.lacksView || one.session.isRecordFull) &&
        one.transaction.changes !== 'schema' &&
        one.session.foreignCode !== 'stateful',
      is('alone'),
    ],
    'a write is compiled alone exactly if its transaction may yet be validated': [
      ({ route, session, statement, transaction }) =>
        transaction.place === 'main' &&
        route !== 'main' &&
        statement.work === 'write' &&
        statement.isOnlyCompiled &&
        !(statement.usesTemporary || statement.lacksView || session.isRecordFull),
      ({ route, session, transaction: { phase, validation } }) =>
        (route === 'alone') === (phase === 'reading' && validation !== 'none' && session.hasRead),
    ],
    'a move takes the lock exactly for an optimistic transaction that writes, or risks nothing': [
      ({ route }) => route === 'move' || route === 'lockAndMove',
      ({ route, session, statement, transaction }) =>
        isHere({ transaction }) &&
        (route === 'lockAndMove') ===
          (transaction.phase === 'optimistic' && (statement.work === 'write' || session.mayLock)),
    ],
  });
  t.end();
});
