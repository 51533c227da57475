// Plan: long

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { DatabaseFiles } from '../../src/archive/restore/database-files.ts';
import { seededRandom } from '../../src/base/random.ts';
import { type Page, pageBytes } from '../../src/protocol/commands.ts';
import { deltaArenaBytes } from '../../src/protocol/delta-arena.ts';
import { encodeDelta } from '../../src/protocol/page-delta.ts';
import { deltaCodec } from '../../src/storage/log/delta-codec.ts';
import { page } from '../storage/quick-server.ts';
import { temporaryDirectory } from '../support/daemon.ts';

for (const pages of [1, 3, 8, 1000]) {
  t.test(`deferred writes keep their order with other changes, with ${pages} pages of cache`, (t) =>
    compareWithModel(t, pages * pageBytes),
  );
}

async function compareWithModel(t, cacheBytes) {
  const files = new DatabaseFiles(join(await temporaryDirectory(t), 'files'), { cacheBytes });
  const random = seededRandom(1);
  const models = new Map<string, Buffer[]>();
  const unwritten = Buffer.alloc(pageBytes);
  let mark = 0;

  const commit = (name: string): void => {
    const before = models.get(name) ?? [];
    const pageCount = random.int(0, 4) > 0 && before.length > 0 ? before.length : random.int(1, 20);
    const numbers = new Set([1, random.int(1, pageCount), random.int(1, pageCount)]);
    const pages = [...numbers].map(
      (number): Page => ({ number, content: page(number, pageCount, ++mark) }),
    );
    const after = Array.from({ length: pageCount }, (_, at) => before[at] ?? unwritten);
    for (const { content, number } of pages) after[number - 1] = Buffer.from(content);
    const database = files.open(name);
    const kind = before.length === 0 ? 0 : random.int(0, 9);
    if (kind === 0) database.applyRemote(pages);
    else if (kind > 2) {
      const changed = pages.map((one) => ({ ...one, base: before[one.number - 1] }));
      database.applyDelta(encodeDelta([changed], deltaCodec()));
    } else {
      database.applyPart(pages);
      if (kind === 1) database.applyParts();
      else database.dropParts();
    }
    if (kind !== 2) models.set(name, after);
  };

  let wrong = 0;
  for (let round = 0; round < 300; round++) {
    if (round % 50 === 2) {
      files.clear();
      models.clear();
    }
    files.batch(() => {
      for (let step = 0; step < 12; step++) commit(random.int(0, 5) === 0 ? 'a' : 'b');
    });
    // Looking at the files flushes the cache, which must also work across batches.
    if (round % 3 !== 2) continue;
    for (const [name, { path }] of files.existing) {
      if (!readFileSync(path).equals(Buffer.concat(models.get(name) ?? []))) wrong++;
    }
  }
  t.same([files.existing.size, wrong], [2, 0]);
}

t.test('deltas may be larger than the memory that they are expanded in', async (t) => {
  const files = new DatabaseFiles(join(await temporaryDirectory(t), 'files'));
  const pageCount = (3 * deltaArenaBytes) / pageBytes;
  const pages = Array.from({ length: pageCount }, (_, at) => ({
    number: at + 1,
    content: page(at + 1, pageCount, at),
    base: undefined,
  }));
  const apply = (name, changed) =>
    files.open(name).applyDelta(encodeDelta([changed], deltaCodec()));
  files.batch(() => {
    for (const one of pages) apply('many small', [one]);
    apply('one large', pages);
  });
  const expected = Buffer.concat(pages.map(({ content }) => content));
  t.same(
    [...files.existing.values()].map(({ path }) => readFileSync(path).equals(expected)),
    [true, true],
  );
});
