import t from 'tap';
import { DeletedData } from '../../src/replica/deleted-data.ts';
import { fewPages, peekAt, waitMs } from '../../src/replica/freed-pages.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { Database } from '../../src/vfs/versions/database.ts';
import { headerPage, TurnClock } from './state-support.ts';

/** `requests` has the times at which a snapshot was requested. */
function setUp(deps = {}) {
  const clock = new TurnClock();
  const store = new PageStore();
  const database = new Database(store, 'app');
  const requests: number[] = [];
  const onDeleted = () => requests.push(clock.now());
  const deleted = new DeletedData({ clock, store, onDeleted, ...deps });
  const resize = (pageCount: number, free = 0) => {
    database.applyRemote([headerPage(pageCount, { free })]);
    deleted.check([{ database }]);
  };
  return { clock, database, deleted, freed: deleted.freed, requests, resize };
}

t.test('a snapshot is requested once when the data has shrunk by half and by many pages', (t) => {
  const cases: [sizes: number[], requests: number][] = [
    [[fewPages, 1], 0],
    [[fewPages + 1, 1, 1], 1],
    [[4 * fewPages, 2 * fewPages + 1], 0],
    [[4 * fewPages, 3 * fewPages, 2 * fewPages, 2 * fewPages], 1],
  ];
  for (const [sizes, count] of cases) {
    const { requests, resize } = setUp();
    for (const size of sizes) resize(size);
    t.equal(requests.length, count, `${sizes}`);
  }
  t.end();
});

t.test('deletions are measured against the last snapshot', (t) => {
  const { database, deleted, requests, resize } = setUp();
  resize(2 * fewPages);
  resize(fewPages + 1);
  deleted.snapshotTaken([database]);
  resize(2);
  t.equal(requests.length, 0);
  resize(1);
  t.equal(requests.length, 1);
  t.end();
});

t.test('free pages are many if they are half of a database, and above a minimum', (t) => {
  const { database, freed, resize } = setUp();
  const cases: [pageCount: number, free: number, areMany: boolean][] = [
    [10, 9, false],
    [fewPages + 1, fewPages, true],
    [fewPages + 1, fewPages - 1, false],
    [4 * fewPages, 2 * fewPages, true],
    [4 * fewPages, 2 * fewPages - 1, false],
  ];
  for (const [pageCount, free, areMany] of cases) {
    resize(pageCount, free);
    t.equal(freed.areMany(database), areMany);
  }
  t.equal(peekAt(database, 2, database.committed), undefined, 'a page that was never written');
  t.end();
});

t.test('evicted free pages count again after they have been reused and freed', (t) => {
  const { database, freed, resize } = setUp();
  const areMany = (free: number) => {
    resize(2 * fewPages + 1, free);
    return freed.areMany(database);
  };
  resize(2 * fewPages + 1, 2 * fewPages);
  freed.note(database, database.committed);
  const frees = [2 * fewPages, fewPages + 1, 2 * fewPages, fewPages, 2 * fewPages];
  t.strictSame(frees.map(areMany), [false, false, false, false, true]);
  t.end();
});

t.test('a checkpoint is requested when many pages have stayed free for a while', async (t) => {
  const { clock, freed, requests, resize } = setUp();
  for (const free of [0, fewPages, fewPages]) {
    resize(2 * fewPages, free);
    await clock.elapse(0.4 * waitMs);
  }
  t.notOk(freed.isDue);
  await clock.elapse(0.3 * waitMs);
  t.ok(freed.isDue);
  resize(2 * fewPages, fewPages);
  await clock.elapse(3 * waitMs);
  t.strictSame(requests, [1.4 * waitMs, 2.5 * waitMs]);
});

t.test('no checkpoint is requested for pages that are reused or closed meanwhile', async (t) => {
  for (const change of [({ resize }) => resize(2 * fewPages), ({ database }) => database.close()]) {
    const server = setUp();
    server.resize(2 * fewPages, fewPages);
    server.database.pinCommitted();
    change(server);
    await server.clock.elapse(waitMs);
    server.freed.check([server]);
    t.notOk(server.clock.runNext(60_000), 'no timer is left');
    t.strictSame([server.freed.isDue, server.requests], [false, []]);
  }
});

t.test('deletions need no listener', async (t) => {
  const { clock, freed, resize } = setUp({ onDeleted: undefined });
  resize(2 * fewPages, fewPages);
  await clock.elapse(waitMs);
  resize(1);
  t.ok(freed.isDue);
});
