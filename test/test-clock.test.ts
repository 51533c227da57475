import { execFileSync, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import t from 'tap';
import { startTestClock } from '../scripts/runner/test-clock.mjs';
import { daemonFor, temporaryDirectory } from './support/daemon.ts';
import { textSetting } from './support/settings.ts';

const skip =
  textSetting('TEST_CLOCK', '') === 'inherited'
    ? false
    : 'the runner started no test clock: it needs Linux, glibc and cc, and TEST_CLOCK=real disables it';

/** Sleeps for a second of real time, because `sleep` does not follow the test clock. */
const sleep = "child_process.execFileSync('sleep', ['1']);";

/** Runs `script` on a clock of its own, and returns the value that the script returns. */
async function onClock(machine, script) {
  const clock = await startTestClock(machine);
  const program = `(async (driver) => { ${script} })(${clock.processId})
    .then((value) => console.log(JSON.stringify(value)))`;
  const args = [`LD_PRELOAD=${clock.library}`, process.execPath, '-e', program];
  const output = await text(spawn('env', args, { stdio: ['ignore', 'pipe', 'inherit'] }).stdout);
  process.kill(clock.processId, 'SIGCONT');
  return { behindMs: await clock.stop(), ...JSON.parse(output) };
}

t.test('the servers that tests start are on the test clock', { skip }, async (t) => {
  const { processId } = await daemonFor(t);
  t.match(readFileSync(`/proc/${processId}/maps`, 'utf8'), '/dev/shm/dqlited-clock-');
});

t.test('a stall of the machine does not count toward a timeout', { skip }, async (t) => {
  const { firedInStall, behindMs, waitCpuMs } = await onClock(
    {},
    `const timers = require('node:timers/promises');
    process.kill(driver, 'SIGSTOP');
    let fired = false;
    const timeout = timers.setTimeout(500).then(() => { fired = true; });
    ${sleep}
    await timers.setImmediate();
    await timers.setImmediate();
    const firedInStall = fired;
    process.kill(driver, 'SIGCONT');
    const before = process.cpuUsage();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500);
    const { user, system } = process.cpuUsage(before);
    await timeout;
    return { firedInStall, waitCpuMs: (user + system) / 1000 };`,
  );
  t.equal(firedInStall, false);
  t.ok(behindMs > 500, 'the driver reports the stall', { behindMs });
  t.ok(waitCpuMs < 100, 'a thread sleeps, and does not spin, on a clock that is behind', {
    waitCpuMs,
  });
});

t.test('the clock slows down when there are too few CPUs', { skip }, async (t) => {
  const { elapsedMs } = await onClock(
    { cpuCount: 0.001 },
    `const start = performance.now();
    for (const end = Date.now() + 1000; Date.now() < end; );
    return { elapsedMs: performance.now() - start };`,
  );
  t.ok(elapsedMs > 0 && elapsedMs < 700, 'a second of work takes less', { elapsedMs });
});

t.test('the clock waits for a disk that hangs', { skip }, async (t) => {
  // Opening a named pipe that has no reader blocks, like a call to a disk that hangs.
  const diskProbe = join(await temporaryDirectory(t), 'pipe');
  execFileSync('mkfifo', [diskProbe]);
  const { elapsedMs } = await onClock(
    { diskProbe },
    `const start = performance.now();
    ${sleep}
    return { elapsedMs: performance.now() - start };`,
  );
  t.ok(elapsedMs > 0 && elapsedMs < 700, 'a second of waiting takes less', { elapsedMs });
});
