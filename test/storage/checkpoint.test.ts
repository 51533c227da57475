// Plan: long

import t from 'tap';
import { type Random, seededRandom } from '../../src/base/random.ts';
import { CheckpointFile, shortFile } from '../../src/storage/checkpoint/checkpoint-file.ts';
import type { DatabaseChange } from '../../src/storage/checkpoint/generation-writer.ts';
import type { Disk, WritableFile } from '../../src/storage/disk/disk.ts';
import { DiskFullError, StorageError } from '../../src/storage/errors.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { MemoryDisk } from './memory-disk.ts';
import { metaAt } from './store-support.ts';

const directory = '/data';
const path = `${directory}/checkpoint`;
const pageBytes = 4096;

/**
 * The contents of the databases after one checkpoint. Each page is represented by a number that
 * determines its content, or by 0 if it was never written.
 */
type Model = ReadonlyMap<string, readonly number[]>;

function contentOf(mark: number): Buffer | undefined {
  if (mark === 0) return undefined;
  const page = Buffer.alloc(pageBytes, mark & 0xff);
  page.writeUInt32LE(mark, 0);
  page.writeUInt32LE(mark, pageBytes - 4);
  return page;
}

/** Generates random changes, and the databases that result from them. */
class Changes {
  readonly #random: Random;
  /**
   * Whether databases in this run may grow beyond 512 pages, and so need a second page table in the
   * checkpoint. Other runs produce shorter files, which are faster to compare.
   */
  readonly #isLong: boolean;
  #mark = 0;

  constructor(random: Random) {
    this.#random = random;
    this.#isLong = random.int(0, 3) === 0;
  }

  next(before: Model): { readonly after: Model; readonly changes: DatabaseChange[] } {
    const after = new Map<string, readonly number[]>();
    const changes: DatabaseChange[] = [];
    for (const name of ['a', 'b', 'c']) {
      const dice = this.#random.int(0, 9);
      const old = before.get(name);
      if (dice === 0 || (old === undefined && dice > 5)) continue;
      const isNew = old === undefined || dice === 1;
      const pages = [...(isNew ? [] : old)];
      const changed = new Map<number, number>();
      const length = this.#length(pages.length);
      pages.length = Math.min(pages.length, length);
      while (pages.length < length) this.#set(pages, changed, pages.length);
      for (let i = this.#random.int(0, 4); i > 0; i--) {
        this.#set(pages, changed, this.#random.int(0, length - 1));
      }
      after.set(name, pages);
      const list = [...changed].map(([at, mark]) => ({ number: at + 1, content: contentOf(mark) }));
      changes.push({ name, isNew, pageCount: length, changed: [list] });
    }
    return { after, changes };
  }

  #set(pages: number[], changed: Map<number, number>, at: number): void {
    const mark = this.#random.int(0, 9) === 0 ? 0 : ++this.#mark;
    pages[at] = mark;
    changed.set(at, mark);
  }

  /**
   * Picks a database's new page count. Occasionally it is close to 512, the number of pages that
   * one page table holds.
   */
  #length(before: number): number {
    const dice = this.#random.int(0, 9);
    if (dice === 0 && this.#isLong) return this.#random.int(505, 520);
    if (dice < 4) return this.#random.int(1, 30);
    return Math.max(1, before + this.#random.int(0, 3));
  }
}

/** Reads a file's entire content into a model. */
async function read(file: CheckpointFile): Promise<Model> {
  const reader = file.read();
  const model = new Map<string, readonly number[]>();
  for (const database of reader.databases) {
    const bytes = Buffer.alloc(database.pageCount * pageBytes);
    await reader.readPages(database, 1, bytes);
    const marks = Array.from({ length: database.pageCount }, (_, i) => {
      const page = bytes.subarray(i * pageBytes, (i + 1) * pageBytes);
      const mark = page.readUInt32LE(0);
      return (contentOf(mark) ?? Buffer.alloc(pageBytes)).equals(page) ? mark : -1;
    });
    model.set(database.name, marks);
  }
  reader.release();
  return model;
}

function text(model: Model): string {
  return JSON.stringify([...model].toSorted(([a], [b]) => (a < b ? -1 : 1)));
}

async function created(): Promise<MemoryDisk> {
  const disk = new MemoryDisk([directory]);
  await CheckpointFile.create(disk, path, `${directory}/tmp-checkpoint`);
  await disk.syncDirectory(directory);
  return disk;
}

/**
 * Writes checkpoints until the disk crashes, and then checks several states that the crash could
 * have left.
 */
async function crashAt(
  seed: number,
  operation: number,
  plant: (disk: Disk) => Disk,
): Promise<string | undefined> {
  const random = seededRandom(seed);
  const disk = await created();
  const changes = new Changes(random);
  /** The expected content of the databases after each checkpoint, indexed by checkpoint number. */
  const models: Model[] = [new Map()];
  let acknowledged = 0;
  let stops = 2;
  disk.crashAt = disk.operations + operation;
  for (;;) {
    try {
      const file = await CheckpointFile.open(plant(disk), path);
      const from = file.meta?.index ?? 0;
      if (from < acknowledged || text(await read(file)) !== text(models[from] ?? new Map())) {
        return `after a stop at checkpoint ${acknowledged}`;
      }
      // Continue from the checkpoint that was just read, but do not raise `acknowledged` to it.
      // That checkpoint may never have been synced, so a power cut can still lose it until the next
      // write.
      models.length = from + 1;
      for (let step = 0; step < 5; step++) {
        const { after, changes: list } = changes.next(models.at(-1) ?? new Map());
        models.push(after);
        await file.write(metaAt(models.length - 1, 1), list);
        acknowledged = models.length - 1;
      }
      // Only a first run without a crash shows that `operation` is beyond the last one.
      return stops === 2 ? 'no crash' : undefined;
    } catch (error) {
      if (!disk.crashed) return String(error);
    }
    for (let again = 0; again < 3; again++) {
      const wrong = await compare(disk.remains(random), models, acknowledged);
      if (wrong !== undefined) return `seed ${seed}, operation ${operation}: ${wrong}`;
    }
    if (stops-- === 0) return undefined;
    // Kill only the process. Unsynced writes remain readable, but may still be lost.
    disk.restart(random);
    disk.crashAt = disk.operations + random.int(1, random.int(0, 1) === 0 ? 10 : 60);
  }
}

async function compare(
  disk: MemoryDisk,
  models: readonly Model[],
  acknowledged: number,
): Promise<string | undefined> {
  try {
    const file = await CheckpointFile.open(disk, path);
    const index = file.meta?.index ?? 0;
    if (index < acknowledged) return `checkpoint ${acknowledged} is lost: found ${index}`;
    if (text(await read(file)) !== text(models[index] ?? new Map())) return 'a wrong page';
    return undefined;
  } catch (error) {
    return String(error);
  }
}

async function firstFailure(
  firstSeed: number,
  seeds: number,
  plant: (disk: Disk) => Disk,
): Promise<string | undefined> {
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
    for (let operation = 1; ; operation++) {
      const failure = await crashAt(seed, operation, plant);
      if (failure === 'no crash') break;
      if (failure !== undefined) return failure;
    }
  }
  return undefined;
}

const seeds = numberSetting('CHECKPOINT_SEEDS', { short: 3, full: 3, nightly: 40 });
t.setTimeout(300_000 + seeds * 30_000);

t.test('a power cut at any operation leaves the last checkpoint or the one after it', async (t) => {
  t.equal(await firstFailure(testSeed, seeds, (disk) => disk), undefined);
});

/** Wraps a disk so that it skips some of the syncs of each file that it opens. */
function withoutSync(isLeftOut: (sync: number) => boolean): (disk: Disk) => Disk {
  return (disk) => {
    const openForWriting = async (path: string): Promise<WritableFile> => {
      const file = await disk.openForWriting(path);
      let syncs = 0;
      return {
        write: (source, offset) => file.write(source, offset),
        truncate: (size) => file.truncate(size),
        close: () => file.close(),
        sync: async () => (isLeftOut(syncs++) ? undefined : file.sync()),
      };
    };
    return new Proxy(disk, {
      get: (target, key) => {
        if (key === 'openForWriting') return openForWriting;
        const value = Reflect.get(target, key) as unknown;
        return typeof value === 'function' ? value.bind(target) : value;
      },
    });
  };
}

for (const [name, isLeftOut] of [
  ['when the file is opened', (sync: number) => sync === 0],
  ['before the root record', (sync: number) => sync > 0 && sync % 2 === 1],
  ['after the root record', (sync: number) => sync > 0 && sync % 2 === 0],
] as const) {
  t.test(`a sync that is left out ${name} is noticed`, async (t) => {
    // This tests the search above, so it starts at a seed that finds each fault soon.
    t.type(await firstFailure(10, 100, withoutSync(isLeftOut)), 'string');
  });
}

t.test('a damaged bit in any block is refused or does no harm', async (t) => {
  const disk = await created();
  const changes = new Changes(seededRandom(3));
  const file = await CheckpointFile.open(disk, path);
  let model: Model = new Map();
  for (let index = 1; index <= 12; index++) {
    const { after, changes: list } = changes.next(model);
    await file.write(metaAt(index, 1), list);
    model = after;
  }
  const { sizeBytes } = await disk.openForReading(path);
  const writable = await disk.openForWriting(path);
  const random = seededRandom(4);
  const outcomes = { refused: 0, harmless: 0 };
  for (let block = 0; block < sizeBytes / pageBytes; block++) {
    const offset = block * pageBytes + random.int(0, pageBytes - 1);
    const before = Buffer.alloc(1);
    await (await disk.openForReading(path)).read(before, offset);
    await writable.write(Buffer.of((before[0] ?? 0) ^ (1 << random.int(0, 7))), offset);
    try {
      const found = await read(await CheckpointFile.open(disk, path));
      if (text(found) !== text(model)) t.fail(`block ${block} is served although it is damaged`);
      outcomes.harmless++;
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      outcomes.refused++;
    }
    await writable.write(before, offset);
  }
  t.ok(outcomes.refused > 10 && outcomes.harmless >= 2, JSON.stringify(outcomes));
});

t.test('a full disk leaves the last checkpoint, and the next one succeeds', async (t) => {
  for (let after = 1; after < 12; after++) {
    const disk = await created();
    const random = seededRandom(after);
    const changes = new Changes(random);
    const file = await CheckpointFile.open(disk, path);
    const first = changes.next(new Map());
    await file.write(metaAt(1, 1), first.changes);
    const second = changes.next(first.after);
    disk.fullAt = disk.operations + after;
    const outcome = await file.write(metaAt(2, 1), second.changes).catch((error: unknown) => error);
    disk.fullAt = Number.POSITIVE_INFINITY;
    const expected = outcome === undefined ? second.after : first.after;
    if (outcome !== undefined) t.type(outcome, DiskFullError);
    t.equal(text(await read(file)), text(expected));
    const third = changes.next(expected);
    await file.write(metaAt(3, 1), third.changes);
    t.equal(
      await compare(disk.remains(random), [new Map(), new Map(), new Map(), third.after], 3),
      undefined,
    );
  }
});

t.test('a power cut after a full disk leaves a whole checkpoint', async (t) => {
  const found = new Set<number>();
  for (let full = 1; full < 12; full++) {
    for (let crash = 1; crash < 12; crash++) {
      const disk = await created();
      const random = seededRandom(100 * full + crash);
      const changes = new Changes(random);
      const file = await CheckpointFile.open(disk, path);
      const first = changes.next(new Map());
      await file.write(metaAt(1, 1), first.changes);
      const second = changes.next(first.after);
      disk.fullAt = disk.operations + full;
      const failed = await file.write(metaAt(2, 1), second.changes).catch(() => 'failed');
      if (failed === undefined) continue;
      disk.fullAt = Number.POSITIVE_INFINITY;
      disk.crashAt = disk.operations + crash;
      const third = changes.next(first.after);
      const done = await file.write(metaAt(3, 1), third.changes).then(
        () => 3,
        () => 1,
      );
      const models = [new Map(), first.after, second.after, third.after];
      for (let again = 0; again < 3; again++) {
        const remains = disk.remains(random);
        t.equal(await compare(remains, models, done), undefined, `full ${full}, crash ${crash}`);
        found.add((await CheckpointFile.open(remains, path)).meta?.index ?? 0);
      }
    }
  }
  t.same([...found].toSorted(), [1, 2, 3], 'also the one that has failed');
});

t.test('a checkpoint can be read while newer ones are written', async (t) => {
  const disk = await created();
  const changes = new Changes(seededRandom(5));
  const file = await CheckpointFile.open(disk, path);
  const first = changes.next(new Map());
  await file.write(metaAt(1, 1), first.changes);
  const reader = file.read();
  let model = first.after;
  for (let index = 2; index < 10; index++) {
    const { after, changes: list } = changes.next(model);
    await file.write(metaAt(index, 1), list);
    model = after;
  }
  for (const database of reader.databases) {
    const marks = first.after.get(database.name) ?? [];
    const bytes = Buffer.alloc(database.pageCount * pageBytes);
    await reader.readPages(database, 1, bytes);
    const expected = marks.map((mark) => contentOf(mark) ?? Buffer.alloc(pageBytes));
    t.ok(Buffer.concat(expected).equals(bytes));
  }
  reader.release();
  t.equal(text(await read(file)), text(model));
});

t.test(
  'a file that cannot become shorter is not tried again before the next checkpoint',
  async (t) => {
    const disk = new MemoryDisk([directory]);
    await CheckpointFile.create(disk, path, `${path}-new`);
    const file = await CheckpointFile.open(disk, path);
    const write = (index: number, pageCount: number): Promise<void> => {
      const page = (_: unknown, at: number) => ({ number: at + 1, content: contentOf(index) });
      const changed = [Array.from({ length: pageCount }, page)];
      return file.write(metaAt(index, 1), [{ name: 'a', isNew: true, pageCount, changed }]);
    };
    await write(1, 2 * shortFile);
    await write(2, 10);
    t.ok(file.isMostlyFree);
    disk.fullAt = 0;
    disk.keepsZeroedSpace = false;
    await t.rejects(file.compact(), DiskFullError);
    t.notOk(file.isMostlyFree);
    disk.fullAt = Number.POSITIVE_INFINITY;
    await write(3, 10);
    t.ok(file.isMostlyFree);
    await file.close();
  },
);
