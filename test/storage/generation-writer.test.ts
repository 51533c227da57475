import t from 'tap';
import { Blocks } from '../../src/storage/checkpoint/blocks.ts';
import { changedLocations, tablesPerTurn } from '../../src/storage/checkpoint/changed-locations.ts';
import { checkpointBlockBytes as blockBytes } from '../../src/storage/checkpoint/format.ts';
import {
  blocksOf,
  type Generation,
  pageLocationOf,
} from '../../src/storage/checkpoint/generation.ts';
import {
  GenerationWriter,
  maxBytesInFlight,
  maxWritesInFlight,
} from '../../src/storage/checkpoint/generation-writer.ts';
import { change, numbered, page, range, streamOf, turnCounter } from './checkpoint-support.ts';
import { metaAt } from './store-support.ts';

/** Writes successive checkpoints to a file that stores nothing. A page's checksum is its value. */
function writing(blocks = new Blocks(2)) {
  const run = {
    generation: { number: 0, databases: new Map(), directoryBlocks: [] },
    writes: [],
    errors: [],
    inFlight: 0,
    maxInFlight: 0,
    async write(changes): Promise<Generation> {
      run.writer = new GenerationWriter({ write }, blocks, (bytes) => bytes[0]);
      ({ generation: run.generation } = await run.writer.write(
        run.generation,
        1,
        metaAt(1, 1),
        changes,
      ));
      return run.generation;
    },
  };
  async function write({ length }: Uint8Array, at: number): Promise<void> {
    run.writes.push(`${at / blockBytes}+${length / blockBytes}`);
    run.maxInFlight = Math.max(run.maxInFlight, ++run.inFlight);
    await new Promise(setImmediate);
    run.inFlight--;
    if (run.errors.length > 0) throw run.errors.shift();
  }
  return run;
}

const sorted = (blocks: Iterable<number>): number[] => [...blocks].sort((a, b) => a - b);

function onlyIn(one: Generation, other: Generation): number[] {
  const [mine, theirs] = [one, other].map(({ databases, directoryBlocks }) => [
    ...directoryBlocks,
    ...[...databases.values()].flatMap((database) => [...blocksOf(database)]),
  ]);
  return sorted(mine.filter((block) => !theirs.includes(block)));
}

t.test('a checkpoint takes only the blocks it needs, and gives up all others', async (t) => {
  const run = writing();
  for (const [name, changes, takenCount] of [
    ['created', [change('a', 1100, { 1: 1, 2: 2, 3: 3, 512: 4, 513: 5, 1100: 6 })], 10],
    ['unchanged', [change('a', 1100)], 1],
    ['rewritten and erased', [change('a', 1100, { 1: 7, 3: 0, 4: 8 })], 4],
    ['cut after a table', [change('a', 1024)], 1],
    ['cut within a table', [change('a', 2), change('b', 1, { 1: 9 })], 4],
    ['recreated and deleted', [change('a', 2, { 2: 1 }, true)], 3],
  ]) {
    const before = run.generation;
    const after = await run.write(changes);
    t.equal(run.writer.taken.length, takenCount, name);
    t.same(sorted(run.writer.taken), onlyIn(after, before), name);
    t.same(sorted(run.writer.replaced), onlyIn(before, after), name);
  }
});

t.test('a page keeps the checksum that it came with, unless that is 0', async (t) => {
  const changed = [[77, 0].map((checksum, at) => ({ number: at + 1, content: page(5), checksum }))];
  const { databases } = await writing().write([{ ...change('a', 3), changed }]);
  t.strictSame(
    [1, 2, 3, 513].map((number) => Object.values(pageLocationOf(databases.get('a'), number))),
    [
      [2, 77],
      [3, 5],
      [0, 0],
      [0, 0],
    ],
  );
});

t.test('contiguous pages, tables and directory blocks go in writes of limited size', async (t) => {
  const max = maxBytesInFlight / blockBytes;
  for (const one of [
    change('a', max + 1, numbered(1, max + 2)),
    change('a', (max + 2) * 512),
    change('a'.repeat(3 * blockBytes), max - 2, numbered(1, max - 1)),
  ]) {
    const run = writing();
    await run.write([one]);
    t.same([run.writes[0], run.writes.length, run.maxInFlight], [`2+${max}`, 2, 1]);
  }
});

t.test('scattered blocks are written concurrently, up to a limit', async (t) => {
  const count = maxWritesInFlight + 8;
  const blocks = new Blocks(2, 4 * count);
  for (const block of range(2, 4 * count, 2)) blocks.claim(block);
  const run = writing(blocks);
  await run.write([change('a', count, numbered(1, count + 1))]);
  t.equal(run.writes.length, count + 2, 'the pages, their table and the directory');
  t.ok(run.maxInFlight >= maxWritesInFlight && run.maxInFlight <= maxWritesInFlight + 1);
});

t.test('a failure is blamed on the changes only if the disk has not failed', async (t) => {
  const [source, first, second] = ['source', 'first', 'second'].map((text) => new Error(text));
  const one = change('a', 2, { 1: 1, 2: 2 });
  for (const [changes, errors, expected, sourceFailed] of [
    [streamOf(source), [], source, true],
    [streamOf(one, source), [], source, true],
    [[{ ...one, changed: streamOf(...one.changed, source) }], [], source, true],
    [streamOf(one, source), [first, second], first, false],
    [[change('a', 1, { 2: 2 })], [], /within its database/, false],
    [[{ ...one, name: undefined }], [], TypeError, false],
  ]) {
    const blocks = new Blocks(2);
    blocks.claim(3);
    const run = Object.assign(writing(blocks), { errors });
    await t.rejects(run.write(changes), expected);
    t.same([run.writer.sourceFailed, run.inFlight], [sourceFailed, 0]);
  }
});

t.test('a comparison lists the pages that have moved, and the blocks they left', async (t) => {
  const run = writing();
  const compare = async (before, after) => {
    const { databases, replaced } = await changedLocations(before, after, turnCounter());
    return [databases.map(({ name, pages }) => `${name}: ${pages}`), [...replaced]];
  };
  const first = await run.write([
    change('a', 1025, { 1: 71, 2: 72, 3: 73, 514: 74, 1025: 75 }),
    change('same', 1, { 1: 76 }),
    change('gone', 1, { 1: 77 }),
  ]);
  t.same(await compare(undefined, first), [
    ['a: 1,2,71,2,3,72,3,4,73,514,5,74,1025,6,75', 'same: 1,10,76', 'gone: 1,12,77'],
    [],
  ]);
  const second = await run.write([
    change('a', 1024, { 2: 81, 3: 0, 4: 82 }),
    change('same', 1),
    change('new', 1, { 1: 83 }),
    change('empty', 0),
  ]);
  t.same(await compare(first, second), [
    ['a: 2,15,81,4,16,82', 'new: 1,18,83'],
    [3, 4, 6, 13, 12],
  ]);
});

t.test('a comparison yields regularly while it reads tables, and skips shared ones', async (t) => {
  const tables = range(0, 1.5 * tablesPerTurn + 1).map(() => ({ entries: new Uint32Array(2) }));
  const generation = { databases: new Map([['a', { tables }]]) };
  const clock = turnCounter();
  await changedLocations(generation, generation, clock);
  t.equal(clock.turns, 0);
  await changedLocations(undefined, generation, clock);
  t.equal(clock.turns, 3);
});
