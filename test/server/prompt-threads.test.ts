import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { release } from 'node:os';
import t from 'tap';
import { loadNativeAddon } from '../../src/native/addon.ts';
import { system } from '../../src/native/system.ts';
import { daemonFor } from '../support/daemon.ts';
import { until } from '../support/until.ts';
import { handshake, request, WireConnection } from '../support/wire.ts';

const endless =
  'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n) SELECT count(*) FROM n';

const [major = 0, minor = 0] = release().split('.').map(Number);
const hasSlices =
  (major > 6 || (major === 6 && minor >= 12)) &&
  existsSync('/proc/self/sched') &&
  loadNativeAddon().addon !== undefined;

/** Root may, but not in every container. */
const mayRaise = hasSlices && system.setThreadPriority(-1) && system.setThreadPriority(0);

t.test('threads that answer small requests come before those of V8', async (t) => {
  const daemon = await daemonFor(t);
  const [main, ...others] = threadsOf(daemon.processId);
  t.equal(main?.priority, 0);
  t.same(
    others.map(({ priority }) => priority).slice(0, 6),
    [10, 10, 10, 10, 10, 0],
    'Node.js starts five threads for V8 first',
  );
  t.equal(others.filter(({ priority }) => priority === 10).length, 5);
});

t.test(
  'the main thread and the Raft thread have the shortest time slice',
  { skip: hasSlices ? false : 'this system has no time slices for threads' },
  async (t) => {
    const daemon = await daemonFor(t);
    const threads = threadsOf(daemon.processId);
    t.equal(threads[0]?.slice, 100_000);
    t.equal(threads.filter(({ slice }) => slice === 100_000).length, 2);
  },
);

t.test(
  'the main thread goes before all others while a long statement runs',
  { skip: mayRaise ? false : 'this system lets no thread raise its priority' },
  async (t) => {
    const daemon = await daemonFor(t);
    const { processId } = daemon;
    const priority = () => scheduling(processId, processId).priority;
    const main = () => `the main thread has the priority ${priority()}`;
    const client = await WireConnection.connect(daemon.port);
    client.send(Buffer.concat([handshake, request.open('db'), request.querySql(endless)]));
    await until(() => priority() === -10, main);
    const others = threadsOf(processId).slice(1);
    t.ok(others.every((thread) => (thread.priority ?? 0) >= 0));
    client.destroy();
    await until(() => priority() === 0, main);
  },
);

/** The threads of a process in the order of their start. */
function threadsOf(processId: number) {
  return readdirSync(`/proc/${processId}/task`)
    .map(Number)
    .sort((a, b) => a - b)
    .flatMap((thread) => {
      try {
        return scheduling(processId, thread);
      } catch {
        // The thread has ended meanwhile.
        return [];
      }
    });
}

/** How the kernel schedules a thread. */
function scheduling(processId: number, thread: number) {
  const task = `/proc/${processId}/task/${thread}`;
  const fields = readFileSync(`${task}/stat`, 'latin1').split(') ')[1]?.split(' ');
  const details = hasSlices ? readFileSync(`${task}/sched`, 'latin1') : '';
  const slice = /^se\.slice *: *(\d+)/m.exec(details)?.[1];
  return { priority: Number(fields?.[16]), slice: Number(slice) };
}
