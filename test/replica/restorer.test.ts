import t from 'tap';
import { Catalog } from '../../src/replica/catalog.ts';
import { Restorer } from '../../src/replica/restorer.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { gate, headerPage } from './state-support.ts';

const limits = { maxDatabases: 2, maxSpeculativeTransactions: 9, maxSpeculativePages: 9 };
const settle = () => new Promise((resolve) => setImmediate(resolve));

/** Creates a restorer whose snapshots hold the database `app`, and are read when `finish` says so. */
function setUp({ hasStarted = true } = {}) {
  const catalog = new Catalog({ store: new PageStore(), limits });
  const events: string[] = [];
  let reading = gate();
  const restorer = new Restorer({
    catalog,
    checkpointing: {
      async restore(data, _, open) {
        events.push(`read ${data.sizeBytes}`);
        const databases = new Set([open('app')]);
        reading = gate();
        await reading.promise;
        return databases;
      },
    },
    leadership: {
      latest: hasStarted ? {} : undefined,
      restoreBegins: () => events.push('begin'),
      restoreEnds(catchUp) {
        catchUp();
        events.push('end');
      },
    },
    apply: (entries) => events.push(`apply ${entries}`),
    onRestored: ({ index }) => events.push(`restored ${index}`),
    onBadSnapshot: () => events.push('stop'),
  });
  const restore = (index: number, checkpoint?: object) => {
    const snapshot = { meta: { index, term: 1 }, data: { sizeBytes: index } };
    restorer.restore(snapshot, checkpoint).catch(({ message }) => events.push(message));
    return settle();
  };
  const finish = (error?: Error) => {
    if (error === undefined) reading.open();
    else reading.fail(error);
    return settle();
  };
  return { catalog, events, restorer, restore, finish };
}

t.test('entries that arrive during a restore are applied after it, in order', async (t) => {
  const { catalog, events, restorer, restore, finish } = setUp();
  t.notOk(restorer.hold([1]));
  const partial = catalog.use('partial');
  partial.applyPart({ number: 0, last: false }, [headerPage(1)]);
  catalog.obtain('old', true);
  await restore(5);
  t.strictSame([...catalog.replicas.keys()], ['old', 'app']);
  t.ok(catalog.replicas.get('app')?.replicated);
  t.ok(restorer.hold([6, 7]) && restorer.hold([8]));
  await finish();
  t.notOk(restorer.hold([9]));
  t.strictSame(events, ['begin', 'read 5', 'restored 5', 'apply 6,7', 'apply 8', 'end']);
  t.strictSame([...catalog.replicas.keys()], ['app']);
});

t.test('the newest snapshot supersedes older ones, with their entries and errors', async (t) => {
  const { events, restorer, restore, finish } = setUp();
  await restore(1);
  restorer.hold([2]);
  await restore(3, { release: () => events.push('release 3') });
  await restore(4);
  await restore(5);
  restorer.hold([6]);
  await finish(new Error('replaced'));
  await finish();
  t.strictSame(
    events.filter((event) => event !== 'begin'),
    ['read 1', 'release 3', 'read 5', 'restored 5', 'apply 6', 'end'],
  );
});

t.test('an unreadable snapshot stops the server, except at startup', async (t) => {
  for (const hasStarted of [true, false]) {
    const { events, restore, finish } = setUp({ hasStarted });
    await restore(1);
    await finish(new Error('damaged'));
    t.strictSame(events, ['begin', 'read 1', ...(hasStarted ? ['stop'] : []), 'end', 'damaged']);
  }
});
