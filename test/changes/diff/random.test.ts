// Plan: long

import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { ChangeFinder, contentOf } from '../../../src/changes/diff/change-finder.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { Copy, changesOf } from './copy.ts';
import { follow, newDatabase, schemaQueries } from './native.ts';
import { randomProgram } from './program.ts';

const firstSeed = testSeed;
const seeds = numberSetting('CHANGES_SEEDS', { short: 2, full: 2, nightly: 16 });

/**
 * Simulates pages that have to be read from disk. The target buffer holds garbage until the promise
 * resolves.
 */
function partlyAbsent(image, random) {
  return {
    ...image,
    copyPages: (numbers, target, offset) => {
      if (random.int(0, 9) > 0) return image.copyPages(numbers, target, offset);
      target.fill(0xff);
      return Promise.resolve().then(() => image.copyPages(numbers, target, offset));
    },
  };
}

/** Returns only the pages whose bytes differ, which is a subset of those that SQLite wrote. */
function differing(before, after) {
  const [old, now] = [Buffer.alloc(4096), Buffer.alloc(4096)];
  return [...after.changedSince(before.version)].filter((page) => {
    before.copyPage(page, old, 0);
    after.copyPage(page, now, 0);
    return !old.equals(now);
  });
}

for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
  t.test(`a copy made of changes equals native SQLite (TEST_SEED=${seed})`, async (t) => {
    const random = seededRandom(seed);
    const { setup, steps } = randomProgram(random, 80);
    const database = newDatabase();
    const copy = new Copy();
    let finder = new ChangeFinder(schemaQueries);
    let before = database.pinCommitted();
    let [count, at] = [0, -1];
    for (const { content } of follow(database, steps, setup)) {
      at++;
      // Occasionally skip comparing the database with its previous version, so that the next
      // comparison spans several transactions, as it does when they share a log entry. Also replace
      // the finder occasionally, to simulate a server restart.
      if (random.int(0, 9) === 0) continue;
      if (random.int(0, 7) === 0) finder = new ChangeFinder(schemaQueries);
      const after = database.pinCommitted();
      const changed =
        seed % 2 === 0 ? differing(before, after) : after.changedSince(before.version);
      const versions = [before, after].map((image) => partlyAbsent(image, random));
      try {
        for (const change of await changesOf(finder.between(...versions, changed))) {
          copy.apply(change);
          count++;
        }
        copy.check(content);
        if (at % 20 === 0) {
          const fresh = new Copy();
          for (const change of await changesOf(contentOf(versions[1], schemaQueries)))
            fresh.apply(change);
          fresh.check(content);
        }
      } catch (error) {
        t.comment(`step ${at}: ${JSON.stringify(steps[at]).slice(0, 2000)}`);
        throw error;
      }
      before.release();
      before = after;
    }
    t.ok(count > 200, `${count} changes`);
  });
}
