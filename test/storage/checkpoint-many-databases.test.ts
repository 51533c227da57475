import t from 'tap';
import { Blocks } from '../../src/storage/checkpoint/blocks.ts';
import { changedLocations } from '../../src/storage/checkpoint/changed-locations.ts';
import { CheckpointData } from '../../src/storage/checkpoint/checkpoint-data.ts';
import { tablePages } from '../../src/storage/checkpoint/format.ts';
import { claimBlocks, tablesPerStep } from '../../src/storage/checkpoint/load-generation.ts';
import { minSharedLength } from '../../src/storage/checkpoint/location-array.ts';
import { path, range, turnCounter } from './checkpoint-support.ts';

/** Returns a checkpoint, as loaded from its file, whose databases have these numbers of pages. */
function generationOf(pageCounts: readonly number[]) {
  let block = 2;
  const databases = pageCounts.map((pageCount, number) => {
    const count = Math.ceil(pageCount / tablePages);
    const locations = new Uint32Array(new SharedArrayBuffer(8 * tablePages * count));
    for (let page = 0; page < pageCount; page++) locations.set([block++, 7], 2 * page);
    const tables = range(0, count).map((at) => ({
      block: block++,
      entries: locations.subarray(2 * tablePages * at, 2 * tablePages * (at + 1)),
    }));
    return { name: `tenant${number}`, pageCount, tables, locations };
  });
  return { databases: new Map(databases.map((one) => [one.name, one])), directoryBlocks: [] };
}

const isShared = ({ buffer }) => buffer instanceof SharedArrayBuffer;

t.test('only a large database adds a shared buffer to a message', async (t) => {
  const generation = generationOf([1, 2, tablePages + 1, minSharedLength]);
  const stored = [...generation.databases.values()];
  const held = new CheckpointData({ path, reader: { databases: stored }, hold() {} }).hold();
  const locations = held.databases.map((one) => one.locations);
  t.same(locations.map(isShared), [false, false, false, true]);
  t.same(
    locations.map((one) => one.join()),
    stored.map((one) => one.locations.subarray(0, 2 * one.pageCount).join()),
  );
  const { databases } = await changedLocations(undefined, generation, turnCounter());
  t.same(
    databases.map(({ pages }) => isShared(pages)),
    [false, false, false, true],
  );
});

t.test('the blocks of many small databases are claimed in steps', async (t) => {
  const generation = generationOf(new Array(3 * tablesPerStep).fill(1));
  t.equal([...claimBlocks({ path }, generation, new Blocks(2))].length, 3);
});
