import t from 'tap';
import { Catalog } from '../../src/replica/catalog.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { Cut } from '../../src/vfs/versions/cut.ts';
import type { Database } from '../../src/vfs/versions/database.ts';
import { headerPage } from '../replica/state-support.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';

const limits = { maxDatabases: 9, maxSpeculativeTransactions: 9, maxSpeculativePages: 9 };

function write(database: Database, mark: number): Database {
  database.applyRemote([headerPage(2), { number: 2, content: Buffer.alloc(4096, mark) }]);
  return database;
}

function markIn(cut: Cut, database: Database): number {
  const [image, page] = [cut.imageOf(database), Buffer.alloc(4096)];
  image.copyPage(2, page, 0);
  image.release();
  return page[0];
}

t.test('a cut keeps its versions, and pins only those of the databases that move on', (t) => {
  const store = new PageStore();
  const catalog = new Catalog({ clock: new VirtualClock(), store, limits });
  const add = (name: string) => write(catalog.obtain(name, true).database, 1);
  const databases = ['idle', 'written', 'dropped', 'replaced'].map(add);
  const [idle, written, dropped] = databases;
  const first = new Cut(databases);
  write(written, 2);
  const second = new Cut(databases);
  write(written, 3);
  dropped.applyRemote([headerPage(0)]);
  const later = write(add('later'), 2);
  catalog.replaceBy(new Set([idle, written, dropped, later]), 9, [...catalog.replicas.values()]);
  const marks = (cut: Cut) => databases.map((database) => markIn(cut, database));
  const pins = () => [...databases, later].map(({ pinCount }) => pinCount);
  t.strictSame(marks(first), [1, 1, 1, 1]);
  t.strictSame(pins(), [0, 2, 1, 1, 0]);
  second.retain();
  first.release();
  second.release();
  t.strictSame(marks(second), [1, 2, 1, 1]);
  second.release();
  t.strictSame([pins(), written.countPages(), store.cuts.size], [[0, 0, 0, 0, 0], 2, 0]);
  t.throws(() => second.versionOf(idle), /released/);
  t.end();
});
