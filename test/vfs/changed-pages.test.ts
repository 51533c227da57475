// Plan: long

import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { emptyDatabasePage } from '../../src/vfs/page-one.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { changedPages, changedSlots } from '../../src/vfs/versions/changed-pages.ts';
import { Database } from '../../src/vfs/versions/database.ts';
import { TouchedPages } from '../../src/vfs/versions/touched-pages.ts';

t.test('a copy that takes only changed pages stays equal to the database', (t) => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = seededRandom(seed);
    const store = new PageStore();
    const database = new Database(store, 'db');
    const copy: (Buffer | undefined)[] = [];
    let since = -1;
    let pageCount = 1;
    let changed = new Set([1]);
    for (let step = 0; step < 60; step++) {
      const dice = random.int(0, 9);
      // Occasionally pick a database size at which the page map, a tree with 256 entries per node,
      // needs another node or level.
      if (dice === 0) pageCount = [255, 256, 257, 600, 66_000][random.int(0, 4)] ?? 1;
      else if (dice === 1) pageCount = random.int(1, 300);
      const pageOne = emptyDatabasePage();
      pageOne.writeUInt32BE(pageCount, 28);
      const pages = [{ number: 1, content: pageOne }];
      for (let i = random.int(0, 5); i > 0; i--) {
        const number = random.int(Math.min(2, pageCount), pageCount);
        if (number > 1) pages.push({ number, content: Buffer.alloc(4096, random.int(1, 255)) });
      }
      for (const { number } of pages) changed.add(number);
      database.applyRemote(pages);
      if (random.int(0, 2) > 0) continue;

      const version = database.committed;
      copy.length = Math.min(copy.length, version.pageCount);
      for (const { page, slot } of changedSlots(store, version, since)) {
        if (slot !== 0 && !changed.has(page)) t.fail(`page ${page} has not changed`);
        copy[page - 1] = slot === 0 ? undefined : Buffer.from(store.memory.page(slot));
      }
      const listed = new Set(changedPages(store, version, since));
      for (let i = 0; i < 20; i++) {
        const pages = [2, 31, 32, 255, 256, 300, 65_536].map((max) => random.int(2, max));
        const touched = new TouchedPages();
        for (const page of [...pages, ...[...changed].filter(() => random.int(0, 9) === 0)]) {
          touched.add(page);
        }
        const expected = [...listed].find((page) => touched.has(page)) ?? 0;
        const found = touched.firstChangedIn(store, version, since);
        if (found !== expected) t.fail(`seed ${seed}, step ${step}: ${found}, not ${expected}`);
        if (listed.size > 1000) break;
      }
      since = version.number;
      changed = new Set();
      for (let page = 1; page <= version.pageCount; page++) {
        const expected = database.page(page, version);
        const found = copy[page - 1];
        if (expected === undefined ? found !== undefined : found?.equals(expected) !== true) {
          t.fail(`seed ${seed}, step ${step}: page ${page} differs`);
          return t.end();
        }
      }
    }
  }
  t.pass();
  return t.end();
});
