// Plan: long

import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { connectionCount, type Step, sessionOf } from '../suites/interop/random-sessions.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { type Client, Harness, type HarnessOptions } from './harness.ts';

const sessions = numberSetting('SAME_ANSWERS', { short: 2, full: 2, nightly: 10 });
const seed = testSeed;

t.setTimeout(60_000 + sessions * 10_000);

t.test('random sessions have the same responses with SQL threads and without', async (t) => {
  for (let next = seed; next < seed + sessions; next++) {
    const steps = sessionOf(seededRandom(next));
    const here = await responsesTo(steps, 'none');
    for (const moving of ['all', 'some'] as const) {
      const moved = await responsesTo(steps, moving);
      const at = here.findIndex((response, i) => !isSame(response, moved[i] ?? ''));
      const lines = steps.slice(0, at + 1).map(({ connection, text }) => `${connection} ${text}`);
      t.equal(moved[at], here[at], `TEST_SEED=${next}, ${moving}\n${lines.join('\n')}`);
    }
    t.notOk(here.includes(''), 'every request is answered');
  }
});

/** Returns the raw bytes of each response. */
async function responsesTo(
  steps: readonly Step[],
  moving: NonNullable<HarnessOptions['moving']>,
): Promise<string[]> {
  const harness = new Harness({ moving, limits: { busyTimeoutMs: 0 } });
  const clients: Client[] = [];
  for (let i = 0; i < connectionCount; i++) clients.push(await harness.open());
  const responses: string[] = [];
  for (const { connection, message } of steps) {
    const client = clients[connection];
    client?.send(message);
    await harness.settle();
    responses.push(Buffer.concat(client?.messages.splice(0) ?? []).toString('latin1'));
  }
  return responses;
}

/**
 * Compares two responses, treating any two failures as equal. If two errors apply, an SQL thread
 * may hit a different one first, because it checks for a stale snapshot before it compiles a
 * statement that may write.
 */
function isSame(here: string, moved: string): boolean {
  const failure = '\0';
  return here === moved || (here.charAt(4) === failure && moved.charAt(4) === failure);
}
