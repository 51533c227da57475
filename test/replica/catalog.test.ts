import t from 'tap';
import { Catalog } from '../../src/replica/catalog.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { headerPage, TurnClock } from './state-support.ts';

const limits = { maxDatabases: 2, maxSpeculativeTransactions: 9, maxSpeculativePages: 9 };
const newCatalog = () => new Catalog({ store: new PageStore(), limits });

t.test('snapshots hold the written databases, and clients see all but internal ones', (t) => {
  const catalog = newCatalog();
  catalog.obtain('app', true);
  catalog.obtain('opened', false);
  catalog.obtain('.dqlited-leases', false);
  t.strictSame(
    catalog.replicated.map(({ name }) => name),
    ['app'],
  );
  t.strictSame(
    [...catalog.visible()].map(({ database }) => database.name),
    ['app', 'opened'],
  );
  t.end();
});

t.test('only the written databases of clients count toward the limit', (t) => {
  const catalog = newCatalog();
  catalog.obtain('new', false);
  catalog.obtain('one', true);
  t.ok(catalog.mayCreate);
  catalog.obtain('.dqlited-leases', true).database.applyRemote([headerPage(0)]);
  t.ok(catalog.mayCreate);
  catalog.obtain('two', true);
  t.notOk(catalog.mayCreate);
  t.end();
});

t.test('an empty database is removed, but never its successor of the same name', (t) => {
  const catalog = newCatalog();
  const first = catalog.obtain('app', false);
  t.equal(catalog.obtain('app', true), first);
  catalog.disposeOf(first);
  t.strictSame([catalog.replicas.size, first.database.closed], [0, true]);
  const second = catalog.obtain('app', true);
  catalog.disposeOf(first);
  catalog.disposeOf(second);
  t.equal(catalog.replicas.get('app'), second);
  t.end();
});

t.test('an abandoned transaction removes only a database that it would have created', (t) => {
  const catalog = newCatalog();
  catalog.obtain('idle', false);
  catalog.obtain('old', true);
  for (const name of ['old', 'new'])
    catalog.use(name).applyPart({ number: 0, last: false }, [headerPage(1)]);
  catalog.dropParts();
  t.strictSame([...catalog.replicas.keys()], ['idle', 'old']);
  t.end();
});

t.test('a database that a snapshot lacks is freed, after its last reader', async (t) => {
  const [clock, store] = [new TurnClock(), new PageStore()];
  const catalog = new Catalog({ clock, store, limits });
  const [kept, gone, read] = ['kept', 'gone', 'read'].map(
    (name) => catalog.obtain(name, false).database,
  );
  read.applyRemote([headerPage(2), { number: 2, content: Buffer.alloc(4096, 7) }]);
  const image = read.pinCommitted();
  catalog.replaceBy(new Set([kept]), 9, []);
  t.strictSame([...catalog.replicas.keys()], ['kept']);
  t.match(catalog.replicas.get('kept'), { replicated: true, changedIndex: 9 });
  t.strictSame([kept.closed, gone.closed], [false, true]);
  const page = Buffer.alloc(4096);
  image.copyPage(2, page, 0);
  t.equal(page[0], 7);
  image.release();
  const next = read.pinCommitted();
  await clock.elapse();
  t.equal(read.closed, false);
  next.release();
  await clock.elapse();
  t.strictSame([read.closed, read.countPages(), store.dataPages], [true, 0, 1]);
});

t.test('a snapshot ends the lifetimes of former and opened databases, but not of its own', (t) => {
  const catalog = newCatalog();
  const former = catalog.obtain('former', true);
  const all = ['former', 'fresh', 'opened'].map((name) => catalog.obtainForSnapshot(name, 9));
  catalog.use('opened').users++;
  const lifetimes = all.map(({ lifetime }) => lifetime);
  catalog.replaceBy(new Set(all.map(({ database }) => database)), 9, [former]);
  t.strictSame(
    lifetimes.map(({ endedBy }) => endedBy),
    ['snapshot', undefined, 'snapshot'],
  );
  for (const replica of catalog.visible()) t.has(replica, { changedIndex: 9, sinceIndex: 9 });
  t.strictSame(catalog.active(), []);
  t.end();
});
