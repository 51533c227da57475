import t from 'tap';
import { pageBytes } from '../../src/protocol/commands.ts';
import type { PageFile } from '../../src/vfs/backing/checkpoint-source.ts';
import { LogFile } from '../../src/vfs/backing/log-file.ts';
import { LostPageError } from '../../src/vfs/backing/page-source.ts';
import { type SpillFile, TransactionSource } from '../../src/vfs/backing/transaction-source.ts';
import { BufferPool } from '../../src/vfs/pool/buffer-pool.ts';
import { SharedPages } from '../../src/vfs/pool/shared-pages.ts';

/**
 * The file descriptors of three fake files. Reading a block yields a page in which every byte is
 * the sum of the descriptor and the block number.
 */
const descriptors = { checkpoint: 50, spill: 100, log: 150 };
const checksum = (page: Uint8Array): number => page[0] ?? 0;

function read(descriptor: number, target: Uint8Array, offset: number): number {
  for (let at = 0; at < target.length; at += pageBytes) {
    target.fill(descriptor + (offset + at) / pageBytes, at, at + pageBytes);
  }
  return target.length;
}

const checkpointFile: PageFile = {
  descriptor: descriptors.checkpoint,
  readNow: (...where) => read(descriptors.checkpoint, ...where),
  read: async (...where) => read(descriptors.checkpoint, ...where),
  checksum,
  failed: () => t.fail('no page is damaged'),
  close: async () => {},
};

/**
 * Creates a buffer pool in which each kind of backing file (checkpoint, spill file and log) holds
 * two pages that are not in memory, in its blocks 0 and 1.
 */
function setUp() {
  const closed: string[] = [];
  const failed = (cause: unknown) => t.fail(`${cause}`);
  const createSpillFile = (): SpillFile => ({
    kind: 'file',
    descriptor: descriptors.spill,
    read: (...where) => void read(descriptors.spill, ...where),
    readLater: async (...where) => void read(descriptors.spill, ...where),
    write: () => true,
    writeLater: async () => true,
    truncate: () => {},
    close: () => void closed.push('spill'),
    checksum,
    failed,
  });
  const pool = new BufferPool({ createSpillFile });
  const logFile = new LogFile(pool.sources.logRuns, {
    open: () => descriptors.log,
    close: () => void closed.push('log'),
    read,
    readLater: async (...where) => read(...where),
    isWholeBatch: () => true,
    checksum,
    failed,
  });
  logFile.add({ segment: { path: 'log' }, batchAt: 0, batchBytes: 2 * pageBytes, restAt: 0 }, 2);
  const checkpoint = pool.openCheckpoint(checkpointFile, () => {});
  const spill = pool.openSpill();
  const log = new TransactionSource(pool.sources, pool.sources.freeId() ?? 0, logFile);
  const first = pool.slots.takeRow(6);
  for (const block of [0, 1]) {
    checkpoint.add(first + block, block, descriptors.checkpoint + block);
    spill?.add(first + 2 + block, block, descriptors.spill + block);
    log.add(first + 4 + block, block);
  }
  spill?.close();
  log.close();
  const slots = Array.from({ length: 6 }, (_, at) => first + at);
  return { pool, checkpoint, closed, slots };
}

/**
 * Returns an SQL thread's view of the pool.
 * @param onRead runs during each read, to simulate concurrent work on the main thread
 */
function threadOf(pool: BufferPool, onRead = () => {}): SharedPages {
  const thread = new SharedPages({
    read: (...where) => {
      onRead();
      return read(...where);
    },
    ask: (slot) => pool.tryAgain(slot),
    isWholeBatch: () => true,
    checksum,
  });
  thread.follow({
    slabs: [],
    groups: pool.slots.groups.map((group) => group.shared),
    nodes: [],
    spares: [],
    reader: new Int32Array(1),
    sources: pool.sources.shared,
    spill: undefined,
  });
  return thread;
}

const marks = [50, 51, 100, 101, 150, 151];

t.test('every way to read finds a page in the checkpoint, a spill file and the log', async (t) => {
  const { pool, slots } = setUp();
  const thread = threadOf(pool);
  const copy = new Uint8Array(slots.length * pageBytes);
  await pool.copyTo(copy, slots);
  const ways: Record<string, (slot: number, at: number) => Uint8Array | undefined> = {
    thread: (slot) => thread.page(slot),
    copyTo: (_, at) => copy.subarray(at * pageBytes),
    readUncached: (slot) => pool.readUncached(slot),
    tryRead: (slot) => pool.tryRead(slot),
    page: (slot) => pool.page(slot),
  };
  for (const [name, way] of Object.entries(ways)) {
    t.equal(pool.residentPages, 0);
    t.strictSame(
      slots.map((slot, at) => way(slot, at)?.[0]),
      marks,
      name,
    );
  }
});

t.test('a source closes when the checkpoint has its last page', (t) => {
  const { checkpoint, closed, pool, slots } = setUp();
  const after = slots.slice(2).map((slot, at) => {
    checkpoint.add(slot, 10 + at, descriptors.checkpoint + 10 + at);
    return closed.join();
  });
  t.strictSame(after, ['', 'spill', 'spill', 'spill,log']);
  t.equal(pool.dirtyPages, 0);
  t.end();
});

t.test('a thread reads again when a page leaves the log during the read', (t) => {
  const { checkpoint, pool, slots } = setUp();
  const slot = slots[4] ?? 0;
  const thread = threadOf(pool, () => checkpoint.add(slot, 10, descriptors.checkpoint + 10));
  t.equal(thread.page(slot)[0], 60);
  t.end();
});

t.test('a non-resident page of a closed checkpoint is lost, also beside a new checkpoint', (t) => {
  const { pool, slots } = setUp();
  const slot = slots[1] ?? 0;
  pool.closeCheckpoint();
  pool.openCheckpoint(checkpointFile, () => {});
  t.throws(() => pool.page(slot), new LostPageError());
  t.throws(() => threadOf(pool).page(slot), new LostPageError());
  t.equal(pool.tryRead(slot), undefined);
  t.end();
});
