import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { pageBytes } from '../../src/protocol/commands.ts';
import { crc } from '../../src/storage/disk/crc.ts';
import { NodeScratchFile } from '../../src/storage/disk/scratch-file.ts';
import { LostPageError } from '../../src/vfs/backing/page-source.ts';
import type { SpillFile } from '../../src/vfs/backing/transaction-source.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { Database } from '../../src/vfs/versions/database.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { until } from '../support/until.ts';

/** Creates a store with memory for 2048 pages, of which one transaction may use 1024. */
function storeWith(createFile: () => SpillFile): PageStore {
  return new PageStore({ allPages: 2048 }, { createSpillFile: createFile });
}

const contentOf = (page: number, round: number): Uint8Array =>
  new Uint8Array(pageBytes).fill((page * 7 + round) % 251);

/** Builds the pages of one log entry of a large transaction. */
const part = (first: number, round: number) =>
  Array.from({ length: 128 }, (_, at) => ({
    number: first + at,
    content: contentOf(first + at, round),
  }));

t.test('parts from another server leave the memory, and their space comes back', async (t) => {
  const directory = await temporaryDirectory(t);
  const closed: number[] = [];
  const store = storeWith(() => {
    const file = new NodeScratchFile(directory);
    const close = file.close.bind(file);
    return Object.assign(file, {
      kind: 'file' as const,
      checksum: crc,
      failed: (cause: unknown) => t.fail(`${cause}`),
      close: () => {
        closed.push(file.descriptor);
        close();
      },
    });
  });
  const database = new Database(store, 'd');
  const { memory } = store;
  for (let round = 0; round < 2; round++) {
    for (let first = 2; first < 10_000; first += 128) {
      database.applyPart(part(first, round));
      await (database.untilCapacity() ?? setImmediate());
    }
    await until(
      () => memory.residentPages < 3600,
      () => `${memory.residentPages} pages are in memory`,
    );
    database.applyParts();
    let wrong = 0;
    for (let number = 2; number < 10_000; number++) {
      const page = database.page(number, database.committed);
      if (page === undefined || Buffer.compare(page, contentOf(number, round)) !== 0) wrong++;
    }
    t.equal(wrong, 0);
  }
  await until(() => closed.length === 1, 'nobody needs the pages of the first round');
  database.applyPart(part(2, 3));
  database.dropParts();
  database.close();
  // Wait for the spill files to be closed, because a write to one of them may still be in flight.
  await until(() => closed.length === 2, 'nobody needs the pages of the second round');
  t.equal(memory.sources.pageCount, 0);
});

t.test('a page that the disk has changed is not served, and ends the server', async (t) => {
  const directory = await temporaryDirectory(t);
  const failures: unknown[] = [];
  const files: NodeScratchFile[] = [];
  const store = storeWith(() => {
    const file = new NodeScratchFile(directory);
    files.push(file);
    return Object.assign(file, {
      kind: 'file' as const,
      checksum: crc,
      failed: (cause: unknown) => failures.push(cause),
    });
  });
  const database = new Database(store, 'd');
  for (let first = 2; first < 4000; first += 128) database.applyPart(part(first, 0));
  await until(() => store.memory.sources.pageCount > 2000, 'the pages leave the memory');
  database.applyParts();
  files[0]?.write(new Uint8Array([1, 2, 3]), 5 * pageBytes + 100);
  t.throws(() => {
    for (let number = 2; number < 4000; number++) database.page(number, database.committed);
  }, new LostPageError());
  t.equal(failures.length, 1);
  database.close();
});
