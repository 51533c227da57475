/** Controls how many of the test runner's tasks run concurrently, and measures their CPU time. */
import { existsSync, readFileSync } from 'node:fs';
import { cpus } from 'node:os';

/**
 * The number of tasks that run concurrently even if the machine has no idle CPU. With only one for
 * each of two CPUs, a CPU would be idle whenever a task waits for a disk, a download or a timer.
 */
const minTasks = 3;
/**
 * Cluster tests spend much of their time waiting for timeouts, so there can be more tasks than
 * CPUs.
 */
const maxTasks = 6;
/** Start another task if at least this fraction of a CPU was idle during the last sample. */
const idleCpusNeeded = 0.25;
const sampleMs = 500;

/**
 * Calls `run` for each task, in order. Runs additional tasks only while the machine has idle CPUs.
 */
export async function runInParallel(tasks, run) {
  const waiting = [...tasks];
  const running = new Set();
  const startNext = () => {
    const finished = run(waiting.shift()).then(() => {
      running.delete(finished);
      fill();
    });
    running.add(finished);
  };
  const fill = () => {
    while (waiting.length > 0 && running.size < minTasks) startNext();
  };

  let previous = sampleIdleTime();
  const timer = setInterval(() => {
    const sample = sampleIdleTime();
    const idleCpus = (sample.idleMs - previous.idleMs) / (sample.atMs - previous.atMs);
    previous = sample;
    if (idleCpus >= idleCpusNeeded && waiting.length > 0 && running.size < maxTasks) startNext();
  }, sampleMs);
  fill();
  while (running.size > 0) await Promise.all(running);
  clearInterval(timer);
}

function sampleIdleTime() {
  const idleMs = cpus().reduce((sum, { times }) => sum + times.idle, 0);
  return { idleMs, atMs: performance.now() };
}

const ticksPerSecond = 100;
let reportedTicks = 0;

/**
 * Returns the CPU time of the child processes that have exited since the last call, including their
 * descendants. Always 0 on systems other than Linux.
 */
export function childCpuSeconds() {
  if (process.platform !== 'linux') return 0;
  const ticks = ticksOf('self').exited - reportedTicks;
  reportedTicks += ticks;
  return ticks / ticksPerSecond;
}

/** Returns the CPU time so far of this process and, on Linux, of its running and exited children. */
export function totalCpuSeconds() {
  const children = `/proc/self/task/${process.pid}/children`;
  if (!existsSync(children)) return (process.cpuUsage().user + process.cpuUsage().system) / 1e6;
  // A child stays in /proc until this thread reaps it.
  const all = ['self', ...(readFileSync(children, 'utf8').match(/\d+/g) ?? [])].map(ticksOf);
  return all.reduce((sum, { own, exited }) => sum + own + exited, 0) / ticksPerSecond;
}

/** Returns the user and system CPU time of a process, and that of its children that have exited. */
function ticksOf(id) {
  // Split after the process name, which may contain spaces.
  const fields = readFileSync(`/proc/${id}/stat`, 'utf8').split(') ').at(-1).split(' ');
  const [utime, stime, cutime, cstime] = fields.slice(11, 15).map(Number);
  return { own: utime + stime, exited: cutime + cstime };
}
