import { setImmediate, setTimeout } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import t from 'tap';
import { anySignal } from '../../src/base/signals.ts';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc');

t.test('a time limit outlives the garbage collector', async (t) => {
  const never = new AbortController().signal;
  const combined = anySignal([never, AbortSignal.timeout(200)]);
  const nested = anySignal([never, anySignal([never, AbortSignal.timeout(200)])]);
  // Yield first, because a WeakRef keeps its target alive until the task that created it ends.
  await setImmediate();
  collectGarbage();
  // Waiting a fixed 400 ms is not flaky: timers fire in deadline order however busy the machine is,
  // so the signals' shorter timeouts expire first.
  await setTimeout(400);
  t.equal(combined.reason?.name, 'TimeoutError');
  t.equal(nested.reason?.name, 'TimeoutError');
});

t.test('the first source that is aborted gives the reason', async (t) => {
  const [one, other] = [new AbortController(), new AbortController()];
  const combined = anySignal([one.signal, other.signal]);
  t.equal(combined.aborted, false);
  other.abort('the other');
  one.abort('the one');
  t.equal(combined.reason, 'the other');
});

t.test('a request to many servers causes no warning of a leak', async (t) => {
  const warnings = [];
  const note = ({ name }) => warnings.push(name);
  process.on('warning', note);
  t.teardown(() => void process.off('warning', note));
  const combined = anySignal([new AbortController().signal]);
  for (let server = 0; server < 20; server++) combined.addEventListener('abort', () => {});
  await setImmediate();
  t.strictSame(warnings, []);
});
