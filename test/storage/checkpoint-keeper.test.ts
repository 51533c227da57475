import t from 'tap';
import { restartNeeded } from '../../src/base/errors.ts';
import { nullLogger } from '../../src/base/logger.ts';
import { headOf, headOfDatabase } from '../../src/protocol/snapshot-content.ts';
import {
  minUsedShare,
  oversizeFactor,
  shortFile,
} from '../../src/storage/checkpoint/checkpoint-file.ts';
import { CheckpointKeeper, tablesPerTurn } from '../../src/storage/checkpoint/checkpoint-keeper.ts';
import { checkpointBlockBytes as blockBytes } from '../../src/storage/checkpoint/format.ts';
import { tablesPerStep } from '../../src/storage/checkpoint/load-generation.ts';
import { crc } from '../../src/storage/disk/crc.ts';
import { DiskFullError } from '../../src/storage/errors.ts';
import { FileRemover } from '../../src/storage/recovery/file-remover.ts';
import { StateSnapshot } from '../../src/vfs/checkpoint/checkpoint-port.ts';
import {
  BlockTraceDisk,
  change,
  fileWith,
  numbered,
  page,
  path,
  streamOf,
  turnCounter,
  type Values,
  valuesIn,
} from './checkpoint-support.ts';
import { collect, content, metaAt } from './store-support.ts';

const full = new DiskFullError(path, undefined);
const broken = new Error('broken');

/** A state with one database. It records what it is asked for, and what it is told. */
function stateWith(values: Values, wantsLocations?: string, pageCount = 2) {
  const numbers = Object.keys(values).map(Number);
  const pages = Buffer.concat(Object.values(values).map(page));
  const state = {
    wantsLocations,
    changesSince(earlier) {
      state.since = earlier?.index;
      return streamOf({ name: 'a', pageCount, isNew: false, numbers, pages });
    },
    placed(locations) {
      state.locations = locations;
    },
  };
  return state;
}

const unreadable = { changesSince: () => streamOf(broken) };

const snapshotOf = (value: number) =>
  streamOf(headOf(1), headOfDatabase({ name: 'a', pageCount: 1 }), page(value));

/** Other files replace a checkpoint up to entry `replacedUpTo`. */
function keeperOn(disk = new BlockTraceDisk(), options = {}) {
  const logged: unknown[] = [];
  const log = ({ err }) => logged.push(err);
  const logger = { ...nullLogger, warn: log, error: log };
  const deps = { disk, directory: '/data', clock: turnCounter(), logger, ...options };
  const remover = new FileRemover(deps);
  const remove = remover.remove.bind(remover);
  remover.remove = async (name, last) => last <= world.replacedUpTo && remove(name, 0);
  const keeper = new CheckpointKeeper(deps, remover);
  const world = {
    ...deps,
    keeper,
    remover,
    logged,
    replacedUpTo: 0,
    names: async () => (await disk.list('/data')).map((name) => name.replace(/-\d+-/, '-')).sort(),
    values: async () => (await valuesIn(keeper.readPages())).a,
    write: (index: number, state, ...more) =>
      keeper.writeIncremental(metaAt(index, 1), state, ...more),
    hold() {
      const data = keeper.read(keeper.meta);
      data.release();
      return data.hold();
    },
  };
  return world;
}

/** Opens a file with a checkpoint at entry 1, whose pages start at block 3. */
async function opened(
  prepare = (_disk: BlockTraceDisk) => {},
  first = change('a', 2, { 1: 1, 2: 2 }),
) {
  const { disk, file } = await fileWith([first]);
  await file.close();
  prepare(disk);
  const world = keeperOn(disk);
  await world.keeper.open(['checkpoint']);
  disk.took();
  return world;
}

const withDamagedTable = (disk: BlockTraceDisk) => disk.flipBit(5 * blockBytes);

const paddedTo = (length: number) => (disk: BlockTraceDisk) =>
  disk.damage(path, (bytes) => Buffer.concat([bytes], length * blockBytes));

t.test('without a file, there is nothing to read, repair or remove', async (t) => {
  const { keeper, disk, write } = keeperOn();
  await keeper.open(['other']);
  t.strictSame(
    [keeper.meta, keeper.heldShare, keeper.fileBytes, keeper.sizeBytes],
    [undefined, 0, 0, 16],
  );
  t.notOk(keeper.read(metaAt(1, 1)) ?? keeper.readPages() ?? (await keeper.pageWith(0)));
  t.equal(await keeper.repairPage({}, page(1)), 'unneeded');
  t.equal(await write(1, undefined), undefined);
  await keeper.drop();
  await keeper.close();
  t.same(disk.took(), []);
});

t.test('a database that is only named as unchanged keeps its pages', async (t) => {
  const { keeper, write } = await opened();
  const b = { name: 'b', pageCount: 1, isNew: true, numbers: [1], pages: page(3) };
  await write(2, { changesSince: () => streamOf({ ...b, unchanged: ['a'] }) });
  t.strictSame(await valuesIn(keeper.readPages()), { a: { 1: 1, 2: 2 }, b: { 1: 3 } });
  await write(3, { changesSince: () => streamOf(b) });
  t.strictSame(await valuesIn(keeper.readPages()), { b: { 1: 3 } });
});

t.test('a file without a checkpoint offers nothing, and can always be removed', async (t) => {
  const { keeper, names } = keeperOn((await fileWith()).disk);
  await keeper.open(['checkpoint']);
  t.notOk(keeper.read(metaAt(1, 1)) ?? keeper.readPages());
  await keeper.dropUnneeded();
  t.same(await names(), []);
});

t.test('a checkpoint is needed for a large state, or one that wants locations', (t) => {
  for (const [checkpointFromBytes, state, isNeeded] of [
    [100, { sizeBytes: 99 }, false],
    [100, { sizeBytes: 100 }, true],
    [undefined, { sizeBytes: 2 ** 50 }, false],
    [undefined, { sizeBytes: 1, wantsLocations: 'all' }, true],
  ]) {
    const { keeper } = keeperOn(undefined, { checkpointFromBytes });
    t.equal(keeper.stateOf(new StateSnapshot(state)), isNeeded ? state : undefined);
    t.equal(keeper.stateOf(content(page(1))), undefined);
  }
  t.end();
});

t.test('the first checkpoint creates the file durably, and later ones add changes', async (t) => {
  const { keeper, disk, write, values } = keeperOn();
  const [first, second] = [stateWith({ 1: 1, 2: 2 }), stateWith({ 2: 3 })];
  t.same([await write(1, first), await write(2, second)], [2 * blockBytes, blockBytes]);
  t.strictSame([first.since, second.since, second.locations], [undefined, 1, undefined]);
  t.ok(disk.isDurable);
  t.same([keeper.sizeBytes, keeper.fileBytes], [40 + 2 * blockBytes, 9 * blockBytes]);
  t.notOk(keeper.read(metaAt(1, 1)) ?? keeper.read(metaAt(2, 2)));
  await keeper.open(['checkpoint'], () => t.fail('it is open already'));
  t.same(await values(), { 1: 1, 2: 3 });
  await keeper.close();
  t.equal(disk.openCount, 0);
});

t.test('a damaged file stays until a whole new one has been written', async (t) => {
  const { keeper, disk, remover, logged, write, names, values } = await opened(withDamagedTable);
  t.same([keeper.meta, remover.isDamaged('checkpoint'), logged.length], [undefined, true, 1]);
  await keeper.open(['checkpoint'], () => t.fail('it is not tried again'));
  await keeper.dropUnneeded();
  t.equal(await write(2, unreadable), undefined);
  t.same([await names(), disk.openCount], [['checkpoint'], 0]);
  const states = await disk.powerCutsDuring('/data', async () => {
    t.equal(await write(2, stateWith({ 1: 5 })), blockBytes);
  });
  const [damaged, whole] = [states[0].checkpoint, states.at(-1).checkpoint];
  const holds = (state, bytes: Buffer) => Object.values(state).some((one) => one.equals(bytes));
  t.ok(
    states.every((state) => holds(state, damaged)),
    'no power cut loses the damaged file',
  );
  t.ok(
    states.every(({ checkpoint = whole }) => holds([damaged, whole], checkpoint)),
    'or leaves a partial one in its place',
  );
  t.same([await names(), disk.isDurable], [['checkpoint', 'corrupt-checkpoint'], true]);
  await write(3, stateWith({ 2: 6 }));
  t.same([await values(), disk.openCount], [{ 1: 5, 2: 6 }, 2]);
});

t.test('an unreadable file counts as damaged, but other errors stop the start', async (t) => {
  const failing = (error: Error) => opened((disk) => disk.failAt(/read/, error));
  const { remover } = await failing(Object.assign(new Error('unreadable'), { code: 'EIO' }));
  t.ok(remover.isDamaged('checkpoint'));
  await t.rejects(failing(broken), broken);
});

t.test('a file that uses a block twice needs a restart, and is not written to', async (t) => {
  const { disk, file } = await fileWith([change('a', 2, { 1: 1, 2: 2 })]);
  file.generation.databases.get('a').tables[0].entries[0] = 1;
  await file.write(metaAt(2, 1), [change('a', 2, { 2: 3 })]);
  const { keeper, write } = keeperOn(disk);
  await keeper.open(['checkpoint']);
  disk.took();
  await t.rejects(write(3, stateWith({})), { code: restartNeeded, cause: { path } });
  t.same(disk.took(), []);
});

t.test('work on many page tables yields to the event loop', async (t) => {
  const tables = Math.max(tablesPerStep, tablesPerTurn) + 1;
  const pageCount = tables * 512;
  const { keeper, clock, write } = await opened(undefined, change('a', pageCount, { 1024: 7 }));
  await write(2, stateWith({}, undefined, pageCount));
  t.equal(clock.turns, Math.floor(tables / tablesPerStep));
  clock.turns = 0;
  t.equal(await keeper.pageWith(0), undefined, 'an unwritten page has no checksum');
  t.equal(clock.turns, Math.ceil(tables / tablesPerTurn));
  const checksum = crc(page(7));
  t.strictSame(await keeper.pageWith(checksum), { database: 'a', number: 1024, checksum });
});

t.test('an error that is no damage does not ask for a restart', async (t) => {
  const { clock, write } = await opened(undefined, change('a', tablesPerStep * 512));
  clock.nextTurn = () => {
    throw broken;
  };
  await t.rejects(write(2, stateWith({})), broken);
});

t.test('a damaged page gives up the file, unless the state machine reads from it', async (t) => {
  const { keeper, logged, hold } = await opened((disk) => disk.flipBit(3 * blockBytes));
  const read = () =>
    t.rejects(collect(keeper.read(metaAt(1, 1)).chunks()), { name: 'StorageError' });
  const [one, two] = [hold(), hold()];
  one.release();
  one.release();
  await read();
  t.same([keeper.meta?.index, logged.length], [1, 1]);
  two.release();
  await read();
  t.equal(keeper.meta, undefined);
});

t.test('damage in a file that has been replaced does not affect the new one', async (t) => {
  const { keeper } = await opened((disk) => disk.flipBit(3 * blockBytes));
  const old = keeper.read(metaAt(1, 1));
  await keeper.take(await keeper.receive(metaAt(9, 1), snapshotOf(9)));
  await t.rejects(collect(old.chunks()));
  t.equal(keeper.meta?.index, 9);
});

t.test('a received checkpoint durably replaces the current one, or is discarded', async (t) => {
  const { keeper, disk, names, values } = await opened();
  const [one, two] = await Promise.all(
    [8, 9].map((n) => keeper.receive(metaAt(n, 1), snapshotOf(n))),
  );
  t.same(await names(), ['checkpoint', 'tmp-received-1', 'tmp-received-2']);
  await keeper.take(one);
  t.ok(disk.isDurable);
  t.same(await values(), { 1: 8 });
  await keeper.close();
  await keeper.take(two);
  t.same([await names(), disk.openCount], [['checkpoint', 'corrupt-checkpoint'], 0]);
});

t.test('a snapshot that cannot be stored as a checkpoint leaves no file', async (t) => {
  for (const operation of [/rename/, /write/]) {
    const { keeper, disk, logged, names } = keeperOn();
    disk.failAt(operation, full);
    t.equal(await keeper.receive(metaAt(1, 1), snapshotOf(1)), undefined);
    t.same([await names(), logged, disk.openCount], [[], [full], 0]);
  }
});

t.test('an unneeded file goes once nothing reads it and other files replace it', async (t) => {
  const world = await opened();
  const { keeper, disk, write, hold } = world;
  await write(2, undefined);
  world.replacedUpTo = 1;
  const held = hold();
  await keeper.dropUnneeded();
  t.same([keeper.meta?.index, disk.took()], [1, []]);
  held.release();
  await write(2, undefined);
  t.same([await world.names(), disk.isDurable, disk.openCount], [[], true, 0]);
});

t.test('a dropped file is set aside unless other files replace it', async (t) => {
  for (const [replacedUpTo, left] of [
    [0, ['corrupt-checkpoint']],
    [1, []],
  ]) {
    const { keeper, disk, names } = Object.assign(await opened(), { replacedUpTo });
    await keeper.drop();
    t.same([await names(), disk.isDurable, disk.openCount], [left, true, 0]);
  }
});

t.test('unreadable changes keep the file, a full disk removes it, and others fail', async (t) => {
  const { keeper, disk, logged, write, names } = Object.assign(await opened(), { replacedUpTo: 1 });
  t.equal(await write(2, unreadable), undefined);
  t.equal(keeper.meta?.index, 1);
  for (const operation of [/write/, /rename/, /write/]) {
    disk.failAt(operation, full);
    t.equal(await write(2, stateWith({})), undefined);
    t.same(await names(), []);
  }
  t.same(logged, [broken, full, full, full]);
  for (const operation of [/rename/, /write/]) {
    const fresh = keeperOn();
    fresh.disk.failAt(operation, broken);
    await t.rejects(fresh.write(1, stateWith({})), broken);
  }
});

t.test('a disk too full to rename the new file does not stop the next checkpoint', async (t) => {
  const { disk, write } = keeperOn();
  disk.failAt(/rename/, full);
  t.equal(await write(1, stateWith({ 1: 1 })), undefined);
  t.equal(await write(2, stateWith({ 1: 1 })), blockBytes);
});

t.test('a checkpoint leaves a tenth of the free space to the log', async (t) => {
  const { disk, logged, write } = await opened();
  const free = [1000, 99];
  disk.freeBytes = async () => free.shift();
  t.equal(await write(2, stateWith({ 1: 3 })), undefined);
  t.type(logged[0], DiskFullError);
});

t.test('closing quietly ends a checkpoint in progress, and starts no other', async (t) => {
  const { keeper, disk, logged, write } = await opened();
  const changesSince = () => {
    void keeper.close();
    return stateWith({ 1: 3 }).changesSince();
  };
  t.strictSame(
    [await write(2, { changesSince }), await write(3, stateWith({}))],
    [undefined, undefined],
  );
  t.same([logged, disk.took(/write|rename/), disk.openCount], [[], [], 0]);
});

t.test('the state machine learns changed locations, or all after another file', async (t) => {
  const { keeper, write, hold } = await opened();
  const placed = async (index: number, wanted: string) => {
    const state = stateWith({ 2: index }, wanted);
    await write(index, state);
    t.match(state.locations.path, /\/fd\//);
    return [...state.locations.databases[0].pages.filter((_, at) => at % 3 === 0)];
  };
  t.same(await placed(2, 'changed'), [1, 2]);
  t.same(await placed(3, 'changed'), [2]);
  t.ok(keeper.heldShare > 0, 'the reported blocks are pinned');
  t.same(await placed(4, 'all'), [1, 2]);
  const receive = async () => keeper.take(await keeper.receive(metaAt(5, 1), snapshotOf(5)));
  await receive();
  t.same(await placed(6, 'changed'), [1, 2], 'although page 1 has the same block');
  await receive();
  hold();
  t.same(await placed(6, 'changed'), [2]);
});

t.test('repairs mend the file, and a vanished file is replaced unless it is read', async (t) => {
  const { keeper, disk, hold } = await opened();
  const stored = await keeper.pageWith(crc(page(2)));
  t.equal(await keeper.repairPage(stored, page(2)), 'mended');
  t.equal(await keeper.repairPage({ ...stored, number: 1 }, page(2)), 'unneeded');
  t.equal(await keeper.repairTables(), 'mended');
  t.same(disk.took(/write/), ['write 4+1', 'write 5+1', 'write 6+1', 'write 1+1']);
  await disk.remove(path);
  const held = hold();
  t.same([await keeper.repairTables(), keeper.meta?.index], ['unneeded', 1]);
  held.release();
  t.same([await keeper.repairTables(), keeper.meta], ['replacing', undefined]);
});

t.test('a mostly free file is compacted with the next checkpoint', async (t) => {
  const { keeper, write } = await opened(paddedTo(shortFile));
  await write(2, stateWith({}));
  t.ok(keeper.fileBytes < 10 * blockBytes);
});

const oversized = Math.floor(shortFile * oversizeFactor) + 1;
const half = Math.ceil(oversized / 2);

for (const [when, { precedes, shrinks, isHeld, changed = 0, length = oversized }, isCompacted] of [
  ['in normal operation', {}, false],
  ['before a snapshot', { precedes: true }, true],
  ['before a snapshot if it is read', { precedes: true, isHeld: true }, false],
  [
    'before a snapshot if the changes need it',
    { precedes: true, changed: half + 2, length: oversized + 6 },
    false,
  ],
  ['when writes have ended', { shrinks: true, changed: half + 2, length: oversized + 6 }, true],
]) {
  t.test(`an oversized file is ${isCompacted ? '' : 'not '}compacted ${when}`, async (t) => {
    const { keeper, write, hold } = await opened(
      paddedTo(length),
      change('a', half + 4, numbered(1, half + 5)),
    );
    if (isHeld) hold();
    const values = numbered(1, changed + 1);
    await write(2, stateWith(values, undefined, half + 4), { precedesSnapshot: precedes, shrinks });
    t.equal(keeper.readPages() && keeper.fileBytes < length * blockBytes, isCompacted);
  });
}

/** Returns a file that becomes mostly free when `reader` is released. */
async function heldByReader() {
  const count = Math.ceil(shortFile * minUsedShare) + 2;
  const world = await opened(paddedTo(shortFile), change('a', count, numbered(1, count + 1)));
  const reader = world.keeper.readPages();
  await world.write(2, stateWith({}));
  world.disk.took();
  return { ...world, reader, settled: () => new Promise(setImmediate) };
}

t.test('a file is compacted once when its last reader ends', async (t) => {
  const { keeper, disk, reader, settled } = await heldByReader();
  reader.release();
  keeper.readPages().release();
  await settled();
  t.same([keeper.fileBytes < 10 * blockBytes, disk.took(/write [01]\+/).length], [true, 1]);
});

t.test('a compaction that fails is only logged', async (t) => {
  const { disk, logged, reader, settled } = await heldByReader();
  disk.failAt(/write/, full);
  reader.release();
  await settled();
  t.same(logged, [full]);
});

for (const end of ['close', 'drop']) {
  t.test(`a file is not compacted after ${end}`, async (t) => {
    const { keeper, disk, reader, settled } = await heldByReader();
    if (end === 'drop') void keeper.drop();
    reader.release();
    if (end === 'close') void keeper.close();
    await settled();
    t.same(disk.took(/write/), []);
  });
}
