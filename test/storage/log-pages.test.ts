import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { encodePart, type Page, pageBytes } from '../../src/protocol/commands.ts';
import { Log } from '../../src/raft/log.ts';
import type { Index } from '../../src/raft/types.ts';
import { type LogAccess, LogFile } from '../../src/vfs/backing/log-file.ts';
import { LogRuns } from '../../src/vfs/backing/log-runs.ts';
import {
  decodePartHead,
  headBytesOf,
  maxPagesInLog,
} from '../../src/vfs/checkpoint/part-in-log.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { Database } from '../../src/vfs/versions/database.ts';
import { testSeed } from '../support/settings.ts';
import { until } from '../support/until.ts';
import { logOn } from './log-on.ts';
import { MemoryDisk } from './memory-disk.ts';
import { page, Server } from './quick-server.ts';
import { append, entry, storeOn, vote } from './store-support.ts';

const directory = '/data';

const pagesFrom = (first: number, count: number): Page[] =>
  Array.from({ length: count }, (_, i) => ({
    number: first + i,
    content: Buffer.alloc(pageBytes, first + i),
  }));

/** Skip page 1, which would have to contain the database size. */
const firstPage = 2;

/**
 * Creates a log with a large transaction of `count` entries, none of which is kept in memory at
 * startup.
 */
async function longLog(count: number): Promise<{ readonly disk: MemoryDisk; readonly log: Log }> {
  const disk = new MemoryDisk([directory]);
  const writing = storeOn(disk, directory);
  await writing.load();
  await writing.persist(vote(1, 1n));
  for (let number = 0; number < count; number++) {
    const place = { name: 'd', number, last: number === count - 1 };
    const command = encodePart(place, pagesFrom(firstPage + 5 * number, 5));
    await writing.persist(append(entry(number + 1, 1, command)));
  }
  await writing.close();
  const reading = storeOn(disk, directory, { logMemoryBytes: 0, pagesStay: true });
  const { entries, older } = await reading.load();
  return { disk, log: new Log(undefined, entries, older) };
}

const opened = (disk: MemoryDisk): LogFile =>
  new LogFile(new LogRuns(), { ...logOn(disk), failed: (cause) => t.fail(`${cause}`) });

t.test('the head of a part says everything but the contents', async (t) => {
  const command = encodePart({ name: 'name', number: 7, last: true }, pagesFrom(3, 4));
  const head = command.subarray(0, headBytesOf(command));
  t.equal(head.length, command.length - 4 * pageBytes);
  const expected = { name: 'name', number: 7, last: true, timeMs: 0, numbers: [3, 4, 5, 6] };
  t.strictSame(decodePartHead(head), expected);
  t.throws(() => decodePartHead(head.subarray(0, head.length - 8)), { name: 'WireError' });
});

t.test('a start forgets no entry, also when none fits into the memory', async (t) => {
  const { log } = await longLog(30);
  t.equal(log.lastIndex, 30);
  t.equal(log.termAt(30 as Index), 1);
  t.notOk(log.holds(30 as Index));
});

t.test('a start keeps small entries between the parts, as far as there is memory', async (t) => {
  const disk = new MemoryDisk([directory]);
  const writing = storeOn(disk, directory);
  await writing.load();
  await writing.persist(vote(1, 1n));
  const small = Buffer.from('a small entry');
  for (let index = 1; index <= 20; index += 2) {
    const place = { name: 'd', number: index >> 1, last: index === 19 };
    await writing.persist(append(entry(index, 1, encodePart(place, pagesFrom(2 + index, 2)))));
    await writing.persist(append(entry(index + 1, 1, small)));
  }
  await writing.close();
  for (const logMemoryBytes of [4 * small.length, 10 * small.length]) {
    const reading = storeOn(disk, directory, { logMemoryBytes, pagesStay: true });
    const { entries, older } = await reading.load();
    const log = new Log(undefined, entries, older);
    const smallOnes = Array.from({ length: 10 }, (_, at) => (2 * at + 2) as Index);
    const kept = smallOnes.filter((index) => log.take(index)?.data.equals(small));
    // Expect one more small entry in memory than `logMemoryBytes` allows. The extra one is the
    // log's last entry (index 20), which is always kept because no part of the large transaction
    // follows it.
    t.equal(kept.length, Math.min(10, logMemoryBytes / small.length + 1));
    t.same(
      smallOnes.filter((index) => log.take(index) !== undefined),
      [20],
      'the others have left the memory',
    );
    await reading.close();
  }
});

t.test('pages are read from the log, in any order', async (t) => {
  const { disk, log } = await longLog(30);
  const pages = opened(disk);
  for (let index = 1; index <= 30; index++) {
    const part = log.stubAt(index as Index);
    if (part === undefined) throw new Error(`entry ${index} has no part`);
    t.equal(pages.add(part.rest, 5), maxPagesInLog * (index - 1));
  }
  const random = seededRandom(testSeed);
  for (let i = 0; i < 200; i++) {
    const run = random.int(0, 29);
    const first = random.int(0, 4);
    const count = random.int(1, 5 - first);
    const target = Buffer.alloc(count * pageBytes);
    const offset = (run * maxPagesInLog + first) * pageBytes;
    if (i % 2 === 0) pages.read(target, offset);
    else await pages.readLater(target, offset);
    const expected = pagesFrom(firstPage + 5 * run + first, count).map(({ content }) => content);
    if (!target.equals(Buffer.concat(expected))) t.fail(`page ${first} of run ${run}`);
  }
});

t.test('a damaged page is never read', async (t) => {
  const { disk, log } = await longLog(3);
  const part = log.stubAt(2 as Index);
  if (part === undefined) throw new Error('entry 2 has no part');
  disk.damage(part.rest.segment.path, (bytes) => {
    bytes[part.rest.restAt + 2 * pageBytes] = 99;
    return bytes;
  });
  const pages = opened(disk);
  pages.add(part.rest, 5);
  const target = Buffer.alloc(pageBytes);
  t.throws(() => pages.read(target, 0), /is damaged/);
  await t.rejects(pages.readLater(target, 0), /is damaged/);
});

t.test('when the end of the log was replaced, its files are not used', async (t) => {
  const { log } = await longLog(30);
  t.ok(log.stubAt(3 as Index));
  log.truncateFrom(20 as Index);
  t.notOk(log.stubAt(3 as Index));
});

t.test('a database has pages in the log until they are replaced or dropped', async (t) => {
  const { disk, log } = await longLog(30);
  let opened = 0;
  const access = logOn(disk);
  const logAccess: LogAccess = {
    ...access,
    open: (path) => {
      opened++;
      return access.open(path);
    },
    close: () => void opened--,
    failed: (cause) => t.fail(`${cause}`),
  };
  const store = new PageStore({ allPages: 256 }, { logAccess });
  const database = new Database(store, 'd');
  const apply = (count: number): void => {
    for (let index = 1; index <= count; index++) {
      const part = log.stubAt(index as Index);
      if (part === undefined) throw new Error(`entry ${index} has no part`);
      const { numbers } = decodePartHead(part.entry.data);
      database.applyPart({ numbers, pages: part.rest });
    }
  };
  const before = store.livePages;
  apply(20);
  t.equal(store.livePages, before + 100);
  t.ok(opened > 0);
  database.dropParts();
  t.equal(store.livePages, before);
  t.equal(opened, 0);

  apply(30);
  database.applyParts();
  const expected = pagesFrom(firstPage, 150);
  const wrong = expected.filter(({ content, number }) => {
    const page = database.page(number, database.committed);
    return page === undefined || Buffer.compare(page, content) !== 0;
  });
  t.strictSame(wrong, []);
  t.ok(opened > 0);
  database.applyRemote(expected);
  t.equal(opened, 0);
});

t.test('the next checkpoint releases the log files from which pages are read', async (t) => {
  const disk = new MemoryDisk([directory]);
  const start = async (): Promise<Server> => {
    const server = new Server(disk, 0, 0, Number.POSITIVE_INFINITY, 0);
    await server.start();
    return server;
  };
  const before = await start();
  const marks = [11, 12, 13];
  for (const [number, mark] of marks.entries()) {
    const pages = [{ number: number + 1, content: page(number + 1, marks.length, mark) }];
    await before.write(encodePart({ name: 'd', number, last: mark === 13 }, pages));
  }
  await before.stop();

  const server = await start();
  t.equal(server.openLogFiles(), 1);
  await server.snapshot();
  await until(() => server.openLogFiles() === 0, 'the log file is closed');
  t.strictSame(server.content().get('d'), marks);
  await server.stop();
});
