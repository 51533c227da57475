import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { Blocks } from '../../src/storage/checkpoint/blocks.ts';

/** A simulated file whose pages change in small groups, like a checkpoint's. */
class PlayedFile {
  readonly blocks = new Blocks(2);
  /** The block of each page. */
  readonly places: number[] = [];
  #generation = 0;

  constructor(pages: number) {
    for (let page = 0; page < pages; page++) this.places.push(this.blocks.take());
  }

  /**
   * Rewrites these pages in newly allocated blocks, and returns the number of disk writes needed.
   */
  change(pages: readonly number[]): number {
    const replaced = pages.map((page) => this.places[page] ?? 0);
    let writes = 0;
    let before = -1;
    for (const page of pages) {
      const block = this.blocks.take();
      if (block !== before + 1) writes++;
      before = block;
      this.places[page] = block;
    }
    this.blocks.replace(++this.#generation, replaced);
    return writes;
  }
}

const pageCount = 20_000;

t.test('no block is taken twice, and the file stays little longer than its content', (t) => {
  const random = seededRandom(1);
  const file = new PlayedFile(pageCount);
  for (let round = 0; round < 200; round++) {
    const changed = new Set<number>();
    while (changed.size < 200) changed.add(random.int(0, pageCount - 1));
    file.change([...changed]);
    if (round % 20 > 0) continue;
    t.equal(new Set(file.places).size, pageCount);
    t.ok(file.blocks.usedShare > 0.7, `${file.blocks.usedShare}`);
  }
  t.end();
});

t.test('pages that change again and again are written in long rows', (t) => {
  const random = seededRandom(2);
  const file = new PlayedFile(pageCount);
  const hot = Array.from({ length: 200 }, () => random.int(0, pageCount - 1));
  const pages = [...new Set(hot)];
  const writes = Array.from({ length: 500 }, () => file.change(pages));
  t.ok(Math.max(...writes) <= 5, `${Math.max(...writes)} writes`);
  t.ok(file.blocks.usedShare > 0.7, `${file.blocks.usedShare}`);
  t.end();
});

t.test('compacting takes the first free blocks, and then the file can be shorter', (t) => {
  const file = new PlayedFile(pageCount);
  // Free the first half, so that the remaining blocks are at the end of the file.
  const { blocks, places } = file;
  blocks.freeNow(places.splice(0, pageCount / 2));
  t.equal(blocks.shorten(), undefined);
  const end = blocks.usedCount;
  blocks.compacting = true;
  const moved = places.filter((place) => place >= end);
  const taken = moved.map(() => blocks.take());
  blocks.compacting = false;
  t.ok(taken.every((block) => block < end));
  blocks.freeNow(moved);
  t.equal(blocks.shorten(), end);
  t.end();
});
