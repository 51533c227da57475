import t from 'tap';
import { pageBytes } from '../../src/protocol/commands.ts';
import { FreedPages, fewPages } from '../../src/replica/freed-pages.ts';
import { emptyDatabasePage } from '../../src/vfs/page-one.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { Database } from '../../src/vfs/versions/database.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';

/** Creates a database in which every page except the first is free. */
function freedDatabase() {
  const store = new PageStore();
  const database = new Database(store, 'freed');
  const pageOne = emptyDatabasePage();
  pageOne.writeUInt32BE(2 * fewPages - 1, 36);
  database.applyRemote([{ number: 1, content: pageOne }], 2 * fewPages);
  return { store, database };
}

t.test('a database with many free pages is noticed once', (t) => {
  const { database } = freedDatabase();
  const freed = new FreedPages(new VirtualClock(), () => {});
  t.ok(freed.areMany(database));
  freed.note(database, database.committed);
  t.notOk(freed.areMany(database));
  t.end();
});

t.test('a page that the disk has lost is no error for somebody who only counts', (t) => {
  const { database, store } = freedDatabase();
  const { memory } = store;
  const damaged = {
    readNow: () => pageBytes,
    read: async () => pageBytes,
    checksum: () => 1,
    failed: () => t.fail('whoever needs the page reports it'),
    close: async () => {},
  };
  const filed = memory.openCheckpoint(damaged, () => {});
  const slot = database.slotOf(1, database.committed);
  filed.add(slot, 1, 2);
  memory.eviction.evictOne(slot);
  const freed = new FreedPages(new VirtualClock(), () => {});
  t.notOk(freed.areMany(database));
  filed.close();
  t.notOk(freed.areMany(database));
  t.end();
});
