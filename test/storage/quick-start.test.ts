// Plan: long

import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { encodeFrames, pageBytes } from '../../src/protocol/commands.ts';
import { shortFile } from '../../src/storage/checkpoint/checkpoint-file.ts';
import { readWhole } from '../../src/storage/disk/disk.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { until } from '../support/until.ts';
import { MemoryDisk } from './memory-disk.ts';
import { checkpoint, directory, Life, page, Server, text, withCheckpoint } from './quick-server.ts';

interface Run {
  readonly failure: string | undefined;
  readonly crashed: boolean;
  readonly quickStarts: number;
  /**
   * The number of pages that were still only in the checkpoint file, and not yet in memory, when
   * startup finished.
   */
  readonly absent: number;
  /**
   * The number of log entries that are part of a large transaction and whose pages startup left in
   * the log file instead of loading them into memory.
   */
  readonly left: number;
}

/**
 * Runs successive servers on one disk until it crashes, and then checks several states that the
 * crash could have left.
 */
async function crashAt(seed: number, operation: number): Promise<Run> {
  const random = seededRandom(seed);
  const life = new Life(random, true);
  const disk = new MemoryDisk([directory]);
  let quickStarts = 0;
  let absent = 0;
  let left = 0;
  let acknowledged = 0;
  const servers: Server[] = [];
  const start = async (on: MemoryDisk): Promise<Server> => {
    const readTurns = [undefined, 0, 3, 50, 1000][random.int(0, 4)];
    // Pick a limit on the number of pages in memory. The store raises a limit of 1 to its minimum
    // of 256 pages.
    const maxPages = [1, 512, Number.POSITIVE_INFINITY][random.int(0, 2)];
    const logMemoryBytes = [0, 50_000, Number.POSITIVE_INFINITY][random.int(0, 2)];
    const server = new Server(on, readTurns, 0, maxPages, logMemoryBytes);
    servers.push(server);
    void server.ended.then((error) => {
      if (!on.crashed) t.fail(`a whole checkpoint is called damaged: ${error}`);
    });
    await server.start();
    return server;
  };
  const compare = (server: Server): string | undefined => {
    if (server.quick) quickStarts++;
    absent += server.absentAtStart;
    left += server.partsLeft;
    if (server.index < acknowledged) return `entry ${acknowledged} is lost`;
    const expected = life.models[server.index];
    if (expected !== undefined && text(server.content()) === text(expected)) return undefined;
    return `wrong content after entry ${server.index}, quick: ${server.quick}`;
  };
  disk.crashAt = operation;
  let failure: string | undefined;
  try {
    for (let run = 0; run < 3 && failure === undefined; run++) {
      const server = await start(disk);
      // In half of the runs, skip reading the databases, so that their pages are still only in the
      // checkpoint file while the server writes.
      const isRead = random.int(0, 1) === 0;
      if (isRead) failure = compare(server);
      for (let step = 0; step < 12; step++) {
        await server.write(life.next());
        acknowledged = server.index;
        const dice = random.int(0, 11);
        // Raft never takes a snapshot in the middle of a transaction.
        if (dice < 3 && !life.isWithin()) await server.snapshot();
        if (dice !== 11) continue;
        // The leader continues without this server, and then sends it a snapshot.
        for (let missed = random.int(1, 9); missed > 0 || life.isWithin(); missed--) life.next();
        await server.install(life.commands);
        acknowledged = server.index;
      }
      failure ??= compare(server);
      await server.stop();
    }
  } catch (error) {
    if (!disk.crashed) throw error;
  }
  for (let again = 0; again < 2 && disk.crashed && failure === undefined; again++) {
    const server = await start(disk.remains(random));
    failure = compare(server);
    // Check that later writes build correctly on the recovered state.
    if (server.index > 0 && !life.isWithin(server.index)) await server.snapshot();
    await server.stop();
    const next = await start(server.disk);
    failure ??= compare(next);
    await next.stop();
  }
  // A server whose disk has crashed would otherwise wait forever for its startup to finish.
  for (const server of servers) server.pages.memory.closeCheckpoint();
  return { failure, crashed: disk.crashed, quickStarts, absent, left };
}

const seeds = numberSetting('QUICK_START_SEEDS', { short: 1, full: 1, nightly: 4 });
const step = 17;

t.setTimeout(120_000);

t.test('after a crash at any operation the databases are those of the log', async (t) => {
  let quickStarts = 0;
  let absent = 0;
  let left = 0;
  for (let seed = testSeed; seed < testSeed + seeds; seed++) {
    // Each seed crashes at different operations.
    for (let operation = 1 + (seed % step); ; operation += step) {
      const run = await crashAt(seed, operation);
      quickStarts += run.quickStarts;
      absent += run.absent;
      left += run.left;
      if (run.failure !== undefined) {
        t.fail(`seed ${seed}, operation ${operation}: ${run.failure}`);
        return;
      }
      if (!run.crashed) break;
    }
  }
  const scale = Math.min(seeds, 2);
  t.ok(quickStarts > 50 * scale, `${quickStarts} starts from a checkpoint`);
  t.ok(absent > 500 * scale, `${absent} pages were not read at a start`);
  t.ok(left > 50 * scale, `the pages of ${left} parts stayed in the log`);
});
t.test(
  'an old version can be read from the checkpoint while newer checkpoints are written',
  async (t) => {
    const { disk, content } = await withCheckpoint();
    const server = new Server(disk, 1000);
    await server.start();
    const pinned = [...server.machine.replicas.values()].map(({ database }) => ({
      database,
      version: database.committed,
    }));
    for (const { database, version } of pinned) database.pin(version);
    for (let mark = 1; mark < 4; mark++) {
      for (const { database, version } of pinned) {
        const { pageCount } = version;
        const numbers = Array.from({ length: pageCount }, (_, i) => i + 1);
        const pages = numbers.map((number) => ({ number, content: page(number, pageCount, mark) }));
        await server.write(encodeFrames(database.name, pages));
      }
      await server.snapshot();
    }
    t.not(text(server.content()), content);
    t.ok(server.absentPages > 0);
    t.equal(text(server.content(pinned)), content);
    await server.stop();
  },
);

t.test('a checkpoint is not used when the log ends before it', async (t) => {
  const { disk } = await withCheckpoint();
  const segments = (await disk.list(directory)).filter((name) => /^\d+-\d+$/.test(name)).sort();
  await disk.remove(`${directory}/${segments.at(-1)}`);
  const server = new Server(disk);
  await server.start();
  t.notOk(server.quick);
  t.notOk((await disk.list(directory)).includes('checkpoint'));
  await server.store.close();
});

t.test('the checkpoint becomes smaller with the databases', async (t) => {
  const disk = new MemoryDisk([directory]);
  const server = new Server(disk);
  await server.start();
  const size = async (): Promise<number> => (await readWhole(disk, checkpoint)).length;
  const change = async (pageCount: number): Promise<void> => {
    const pages = Array.from({ length: pageCount }, (_, i) => ({
      number: i + 1,
      content: page(i + 1, pageCount, pageCount),
    }));
    await server.write(encodeFrames('db', pages));
    await server.snapshot();
  };
  await change(2 * shortFile);
  t.ok((await size()) > 2 * shortFile * pageBytes);
  await change(10);
  // The file cannot shrink while the previous snapshot, of the large database, is still reading
  // it, so poll until it has.
  await until(
    async () => (await size()) < 20 * pageBytes,
    () => 'the file becomes short',
  );
  await server.store.close();
});

t.test('a server with a smaller snapshot has no checkpoint', async (t) => {
  const { disk, content } = await withCheckpoint();
  const server = new Server(disk, undefined, 100 * 1024 * 1024);
  await server.start();
  t.equal(text(server.content()), content);
  await server.snapshot();
  t.notOk((await disk.list(directory)).includes('checkpoint'));
  await server.store.close();
});
