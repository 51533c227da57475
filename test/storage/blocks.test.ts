import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { Blocks } from '../../src/storage/checkpoint/blocks.ts';
import { testSeed } from '../support/settings.ts';

/** A simulated file whose pages change in small groups, like a checkpoint's. */
class PlayedFile {
  readonly blocks = new Blocks(2);
  /** The block of each page. */
  readonly locations: number[] = [];
  generation = 1;

  constructor(pages: number) {
    for (let page = 0; page < pages; page++) this.locations.push(this.blocks.take());
    this.blocks.replace(this.generation, []);
  }

  /**
   * Rewrites these pages in newly allocated blocks, and returns the number of disk writes needed.
   */
  change(pages: readonly number[]): number {
    const replaced = pages.map((page) => this.locations[page] ?? 0);
    let writes = 0;
    let before = -1;
    for (const [at, page] of pages.entries()) {
      const block = this.blocks.take(at + 1);
      if (block !== before + 1) writes++;
      before = block;
      this.locations[page] = block;
    }
    this.blocks.replace(++this.generation, replaced);
    return writes;
  }
}

const pageCount = 20_000;

t.test('no block is taken twice, and the file stays little longer than its content', (t) => {
  const random = seededRandom(testSeed);
  const file = new PlayedFile(pageCount);
  for (let round = 0; round < 200; round++) {
    const changed = new Set<number>();
    while (changed.size < 200) changed.add(random.int(0, pageCount - 1));
    file.change([...changed]);
    if (round % 20 > 0) continue;
    t.equal(new Set(file.locations).size, pageCount);
    t.ok(file.blocks.usedShare > 0.7, `${file.blocks.usedShare}`);
  }
  t.end();
});

t.test('pages that change again and again are written in long rows', (t) => {
  const random = seededRandom(testSeed + 1);
  const file = new PlayedFile(pageCount);
  const hot = Array.from({ length: 200 }, () => random.int(0, pageCount - 1));
  const pages = [...new Set(hot)];
  const writes = Array.from({ length: 500 }, () => file.change(pages));
  t.ok(Math.max(...writes) <= 5, `${Math.max(...writes)} writes`);
  t.ok(file.blocks.usedShare > 0.7, `${file.blocks.usedShare}`);
  t.end();
});

t.test(
  'large checkpoints do not make the file more than a quarter longer than its content',
  (t) => {
    const random = seededRandom(testSeed + 2);
    const file = new PlayedFile(pageCount);
    for (let round = 0; round < 20; round++) {
      file.change([...file.locations.keys()].filter(() => random.int(0, 3) === 0));
    }
    t.ok(file.blocks.length < 1.28 * pageCount, `${file.blocks.length} blocks`);
    t.end();
  },
);

t.test('a slow reader holds only the blocks of its own checkpoint', (t) => {
  const file = new PlayedFile(pageCount);
  const hot = [...file.locations.keys()].filter((page) => page % 10 === 0);
  file.blocks.startReading(file.generation);
  for (let round = 0; round < 30; round++) file.change(hot);
  t.equal(file.blocks.heldCount, hot.length);
  t.ok(file.blocks.length < 1.28 * pageCount, `${file.blocks.length} blocks`);
  t.end();
});

t.test('no block is reused while it is being read, and none is lost', (t) => {
  const random = seededRandom(testSeed + 3);
  const file = new PlayedFile(300);
  const readers: { generation: number; blocks: readonly number[] }[] = [];
  const end = (at: number): void => {
    for (const { generation } of readers.splice(at, 1)) file.blocks.endReading(generation);
  };
  let overwritten = 0;
  for (let round = 0; round < 400; round++) {
    for (let more = random.int(-2, 2); more > 0; more--) {
      file.blocks.startReading(file.generation);
      readers.push({ generation: file.generation, blocks: [...file.locations] });
    }
    while (readers.length > random.int(0, 12)) end(random.int(0, readers.length - 1));
    const read = new Set([...file.locations, ...readers.flatMap(({ blocks }) => blocks)]);
    const pages = [...file.locations.keys()].filter(() => random.int(0, 4) === 0);
    file.change(pages);
    overwritten += pages.filter((page) => read.has(file.locations[page] ?? 0)).length;
  }
  t.equal(overwritten, 0);
  while (readers.length > 0) end(0);
  t.same([file.blocks.usedCount, file.blocks.heldCount], [302, 0]);
  t.end();
});

t.test('compacting takes the first free blocks, and then the file can be shorter', (t) => {
  const file = new PlayedFile(pageCount);
  // Free the first half, so that the remaining blocks are at the end of the file.
  const { blocks, locations } = file;
  blocks.freeNow(locations.splice(0, pageCount / 2));
  t.equal(blocks.shorten(), undefined);
  const end = blocks.usedCount;
  blocks.compacting = true;
  const moved = locations.filter((place) => place >= end);
  const taken = moved.map(() => blocks.take());
  blocks.compacting = false;
  t.ok(taken.every((block) => block < end));
  blocks.freeNow(moved);
  t.equal(blocks.shorten(), end);
  t.end();
});
