import { randomBytes } from 'node:crypto';
import t from 'tap';
import type { Clock } from '../../src/base/clock.ts';
import type { Instant } from '../../src/base/ids.ts';
import type { Entry } from '../../src/raft/types.ts';
import { SnapshotPace, stepBytes } from '../../src/storage/snapshot/snapshot-pace.ts';

const kibibyte = 1024;
const content = randomBytes(4 * kibibyte * kibibyte + 5);

interface Outcome {
  readonly content: Buffer;
  readonly workMs: number;
  readonly restMs: number;
  /** The maximum number of bytes written in one event loop turn. */
  readonly longestTurn: number;
}

/**
 * Writes a snapshot in steps of one millisecond, during each of which the log grows by `logBytes`.
 */
async function writeBeside(logBytes: number): Promise<Outcome> {
  let workMs = 0;
  let restMs = 0;
  let turnBytes = 0;
  let longestTurn = 0;
  const wait = (ms: number, run: () => void) => {
    restMs += ms;
    turnBytes = 0;
    setImmediate(run);
    return { cancel: () => {} };
  };
  const clock: Clock = {
    now: () => (workMs + restMs) as Instant,
    after: wait,
    nextTurn: (run) => void wait(0, run),
  };
  const pace = new SnapshotPace(clock);
  const steps: Uint8Array[] = [];
  for await (const step of pace.inSteps(chunks())) {
    steps.push(step);
    workMs++;
    turnBytes += step.length;
    longestTurn = Math.max(longestTurn, turnBytes);
    if (logBytes > 0) pace.recordAppend([{ data: Buffer.alloc(logBytes) } as Entry]);
  }
  return { content: Buffer.concat(steps), workMs, restMs, longestTurn };
}

async function* chunks(): AsyncGenerator<Uint8Array> {
  yield content.subarray(0, 16);
  yield content.subarray(16);
}

t.test('a snapshot leaves the thread often, and does not rest while nobody writes', async (t) => {
  const outcome = await writeBeside(0);
  t.ok(outcome.content.equals(content), 'the content is the same');
  t.ok(outcome.longestTurn < 2 * stepBytes, `${outcome.longestTurn} bytes in one turn`);
  t.equal(outcome.restMs, 0);
});

t.test('a snapshot rests for most of the time while clients write little', async (t) => {
  const { restMs, workMs } = await writeBeside(4 * kibibyte);
  t.ok(restMs > 2 * workMs, `${restMs} ms of rest, ${workMs} ms of work`);
});

t.test('a snapshot does not rest while the log grows quickly', async (t) => {
  t.equal((await writeBeside(128 * kibibyte)).restMs, 0);
});
