import t from 'tap';
import { RunQueue, type Slot } from '../../../src/changes/live/run-queue.ts';

function queueOf(maxRuns: number) {
  const counts = { running: 0, waiting: 0 };
  const queue = new RunQueue(maxRuns, { beforeStep: () => undefined }, counts);
  const slots = new Map<string, Slot>();
  const take = (name: string, request = {}) =>
    queue
      .take({ group: '', isHeavy: false, signal: new AbortController().signal, ...request })
      .then((slot) => slots.set(name, slot));
  /** Lets the queue assign its free slots, and returns the names of all runs started so far. */
  const started = async (): Promise<string[]> => {
    await new Promise(setImmediate);
    return [...slots.keys()];
  };
  return { counts, queue, slots, started, take };
}

t.test('only so many queries run at once, and groups take turns', async (t) => {
  const { counts, slots, started, take } = queueOf(2);
  for (const name of ['a1', 'a2', 'a3', 'b1', 'c1']) void take(name, { group: name[0] });
  t.strictSame(await started(), ['a1', 'b1']);
  t.strictSame(counts, { running: 2, waiting: 3 });
  for (const slot of slots.values()) slot.release();
  t.strictSame(await started(), ['a1', 'b1', 'c1', 'a2']);
});

t.test('a new query does not wait for a flood that arrived before it', async (t) => {
  const { started, take } = queueOf(4);
  for (let i = 1; i <= 100; i++) void take(`flood ${i}`, { isUntried: true });
  void take('late', { isUntried: true });
  t.strictSame(await started(), ['flood 1', 'late', 'flood 2', 'flood 100']);
});

t.test('heavy runs leave three quarters of the slots to the others', async (t) => {
  const { slots, started, take } = queueOf(4);
  for (const name of ['heavy 1', 'heavy 2']) void take(name, { isHeavy: true });
  void take('light');
  t.strictSame(await started(), ['heavy 1', 'light']);
  t.equal(slots.get('light')?.becomeHeavy(), false);
  slots.get('heavy 1')?.release();
  t.equal(slots.get('light')?.becomeHeavy(), false, 'a run that waits goes first');
  t.equal((await started()).at(-1), 'heavy 2');
  slots.get('heavy 2')?.release();
  t.equal(slots.get('light')?.becomeHeavy(), true);
});

t.test('a request that is withdrawn or failed takes no slot', async (t) => {
  const { counts, queue, started, take } = queueOf(1);
  const leaving = new AbortController();
  void take('first');
  const [withdrawn, failed] = [take('withdrawn', { signal: leaving.signal }), take('failed')];
  await started();
  leaving.abort(new Error('left'));
  await t.rejects(withdrawn, /left/);
  queue.failWaiting(new Error('no leader'));
  await t.rejects(failed, /no leader/);
  t.strictSame(counts, { running: 1, waiting: 0 });
});
