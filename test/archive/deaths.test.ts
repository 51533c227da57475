// Plan: long

import t from 'tap';
import { loadHashing } from '../../src/base/hashing.ts';
import { seededRandom } from '../../src/base/random.ts';
import { sampleOf, testSeed, textSetting } from '../support/settings.ts';
import type { Step } from './simulated-bucket.ts';
import { SimulatedWorld } from './simulated-world.ts';

t.setTimeout(900_000);

const first = testSeed + 1;
/** Selects deaths by their description, such as `before put log`. */
const wanted = new RegExp(textSetting('ARCHIVE_DEATH', ''));

t.test('a server may die at each step of its work for the archive', async (t) => {
  await loadHashing();
  const steps: Step[] = [];
  await new SimulatedWorld(first, { deathAt: (step) => void steps.push(step) }).run();
  const kinds = [...new Set(steps)].sort();
  t.comment(kinds);
  for (const kind of ['put log', 'put parts', 'put snapshots', 'remove log'] as const) {
    t.ok(kinds.includes(kind), kind);
  }
  const random = seededRandom(first);
  const deaths = kinds.flatMap((kind) => {
    const count = steps.filter((step) => step === kind).length;
    // A read changes nothing, so dying after it is the same as dying before it.
    const moments = /^(get|list)/.test(kind) ? ['before'] : ['before', 'after'];
    return moments.map((when) => ({ kind, when, chosen: random.int(1, count) }));
  });
  // CI's sample comes from the end of the list, where the writes are.
  const selected = deaths.filter(({ kind, when }) => wanted.test(`${when} ${kind}`));
  const sample = sampleOf('ARCHIVE_DEATHS', selected.toReversed(), 2).toReversed();
  for (const { chosen, kind, when } of sample) {
    let at = 0;
    const deathAt = (step: Step) => (step === kind && ++at === chosen ? when : undefined);
    try {
      await new SimulatedWorld(first, { deathAt }).run();
    } catch (error) {
      t.fail(`death ${when} request ${chosen} of "${kind}": ${(error as Error).message}`);
      return;
    }
  }
});
