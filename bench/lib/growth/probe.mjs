/**
 * Preloaded into a server, with two parameters in its URL. The two threads that every commit needs
 * append their long turns to the file `turns`, and the wall clock is moved forward by `aheadMs`.
 *
 * A turn is measured in the thread's CPU time, which other programs on the machine do not distort.
 * The figure is the time between two runs of a timer, so it may be up to `sampleMs` too high. A
 * thread's first turn, which loads the program, is left out.
 */
import { appendFileSync, openSync, readFileSync, readSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const sampleMs = 10;
const parameters = new URL(import.meta.url).searchParams;
const schedulerFile = openSync('/proc/thread-self/schedstat', 'r');
const text = Buffer.alloc(100);

function threadTimeMs() {
  const length = readSync(schedulerFile, text, 0, text.length, 0);
  return Number.parseInt(text.toString('latin1', 0, length), 10) / 1e6;
}

let beforeMs;
const timer = setInterval(() => {
  const isFirst = beforeMs === undefined;
  if (isFirst && !isMainThread && readFileSync('/proc/thread-self/comm', 'utf8') !== 'raft\n')
    clearInterval(timer);
  const nowMs = threadTimeMs();
  if (!isFirst && nowMs - beforeMs > sampleMs)
    appendFileSync(parameters.get('turns'), `${nowMs - beforeMs}\n`);
  beforeMs = nowMs;
}, sampleMs).unref();

const { now } = Date;
const aheadMs = Number(parameters.get('aheadMs'));
Date.now = () => now() + aheadMs;
