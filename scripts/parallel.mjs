/** Decides how many tasks of the test runner run at the same time, and measures their CPU time. */
import { readFileSync } from 'node:fs';
import { cpus } from 'node:os';

/** This many tasks always run. */
const MIN_TASKS = 2;
/** Tests of clusters spend much of their time waiting for timeouts, so more tasks than CPUs can fit. */
const MAX_TASKS = 4;
/** One more task begins when this share of a CPU was idle during the last sample. */
const IDLE_CPUS_NEEDED = 0.6;
const SAMPLE_MS = 1000;

/** Calls `run` for each task, in order. Runs additional tasks only while the machine has idle CPUs. */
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
    while (waiting.length > 0 && running.size < MIN_TASKS) startNext();
  };

  let previous = sampleIdleTime();
  const timer = setInterval(() => {
    const sample = sampleIdleTime();
    const idleCpus = (sample.idleMs - previous.idleMs) / (sample.atMs - previous.atMs);
    previous = sample;
    if (idleCpus >= IDLE_CPUS_NEEDED && waiting.length > 0 && running.size < MAX_TASKS) startNext();
  }, SAMPLE_MS);
  fill();
  while (running.size > 0) await Promise.all(running);
  clearInterval(timer);
}

function sampleIdleTime() {
  const idleMs = cpus().reduce((sum, { times }) => sum + times.idle, 0);
  return { idleMs, atMs: performance.now() };
}

const TICKS_PER_SECOND = 100;
let reportedTicks = 0;

/**
 * The CPU time of the child processes, with their descendants, that have exited since the last call.
 * Always 0 on systems other than Linux.
 */
export function childCpuSeconds() {
  if (process.platform !== 'linux') return 0;
  // The fields are counted from the end of the process name, which may contain spaces.
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1).split(' ');
  const ticks = Number(fields[13]) + Number(fields[14]) - reportedTicks;
  reportedTicks += ticks;
  return ticks / TICKS_PER_SECOND;
}
