import { closeSync, constants, fstatSync, openSync, writeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { isMainThread } from 'node:worker_threads';
import { loadNativeAddon } from '../native/addon.ts';
import { system } from '../native/system.ts';

/** How much output a thread buffers for a slow reader. Beyond that, the oldest lines are dropped. */
const maxBufferedBytes = 1024 ** 2;
/** How long an exiting process waits for a slow reader. */
const flushMs = 1000;
/** The delay before retrying a write to a full pipe. */
const busyRetryMs = 5;
/** The delay before retrying after any other error, such as a full disk. */
const failedRetryMs = 1000;
/** The exit status that shells and container engines report for SIGKILL. */
const killedStatus = 137;

type Outcome = 'written' | 'busy' | 'failed';

/**
 * Writes lines to a standard stream without waiting for its reader, and without ever throwing.
 * While the reader keeps up, each line is written at once, so the lines of all threads appear in
 * order and none is lost in a crash. Otherwise lines are buffered, and eventually dropped.
 */
export class StandardStream {
  readonly #inherited: number;
  #descriptor: number | undefined;
  readonly #lines: string[] = [];
  #bufferedBytes = 0;
  /** The rest of a partly written line. It is never dropped, so that every line stays whole. */
  #rest: Buffer | undefined;
  #dropped = 0;
  #retry: NodeJS.Timeout | undefined;

  constructor(descriptor: number) {
    this.#inherited = descriptor;
  }

  /** @param line one or more lines, including the final newline */
  write(line: string): void {
    this.#lines.push(line);
    this.#bufferedBytes += Buffer.byteLength(line);
    this.#drainOrRetry();
    while (this.#bufferedBytes > maxBufferedBytes && this.#lines.length > 1) {
      this.#removeOldest();
      this.#dropped += 1;
    }
  }

  /**
   * Writes the buffered lines, blocking for at most `flushMs`. This happens automatically on exit,
   * but not if the thread is terminated or the process is killed. A later write reopens the stream.
   */
  readonly close = (): void => {
    if (this.#descriptor === undefined) return;
    const deadline = performance.now() + flushMs;
    const sleeper = new Int32Array(new SharedArrayBuffer(4));
    while (this.#drain() === 'busy' && performance.now() < deadline) {
      Atomics.wait(sleeper, 0, 0, busyRetryMs);
    }
    clearTimeout(this.#retry);
    this.#retry = undefined;
    process.off('exit', this.close);
    if (this.#descriptor !== this.#inherited) closeSync(this.#descriptor);
    this.#descriptor = undefined;
  };

  #drainOrRetry(): void {
    const outcome = this.#drain();
    if (outcome === 'written' || this.#retry !== undefined) return;
    const retry = (): void => {
      this.#retry = undefined;
      this.#drainOrRetry();
    };
    this.#retry = setTimeout(retry, outcome === 'busy' ? busyRetryMs : failedRetryMs).unref();
  }

  #drain(): Outcome {
    if (this.#descriptor === undefined) {
      this.#descriptor = openNonBlocking(this.#inherited);
      process.on('exit', this.close);
    }
    try {
      while (this.#rest !== undefined || this.#lines.length > 0) {
        const bytes =
          this.#rest ??
          Buffer.from(this.#dropped > 0 ? lossReport(this.#dropped) : (this.#lines[0] ?? ''));
        const written = writeSync(this.#descriptor, bytes);
        if (this.#rest === undefined) {
          if (this.#dropped > 0) this.#dropped = 0;
          else this.#removeOldest();
        }
        this.#rest = written < bytes.length ? bytes.subarray(written) : undefined;
      }
      return 'written';
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'EAGAIN' ? 'busy' : 'failed';
    }
  }

  #removeOldest(): void {
    this.#bufferedBytes -= Buffer.byteLength(this.#lines.shift() ?? '');
  }
}

/** The calling thread's stdout. */
export const standardOutput = new StandardStream(1);
/** The calling thread's stderr, which carries the log and the trace. */
export const standardError = new StandardStream(2);

/** Ends the process with SIGKILL, after giving this thread's last lines a chance to be written. */
export function killProcess(): void {
  standardError.close();
  process.kill(process.pid, 'SIGKILL');
  // Linux discards that signal for process 1, which a server in a container usually is.
  if (process.pid !== 1) return;
  loadNativeAddon().addon?.exitAtOnce(killedStatus);
  if (isMainThread) process.abort();
}

/**
 * Returns a JSON log line with a warning that `dropped` lines were lost. It is written in place of
 * those lines.
 */
function lossReport(dropped: number): string {
  const msg = 'log lines were dropped because stderr did not accept them';
  return `${JSON.stringify({ level: 40, time: new Date().toISOString(), dropped, msg })}\n`;
}

/**
 * Reopens a pipe or a terminal in non-blocking mode. The mode of the inherited descriptor is shared
 * with other processes, which may change it. If reopening is impossible, as it is for a socket or
 * without /proc, this relies on Node.js, which makes pipes and sockets non-blocking when the main
 * thread first uses `process.stdout` or `process.stderr`.
 */
function openNonBlocking(inherited: number): number {
  const { O_NOCTTY, O_NONBLOCK, O_WRONLY } = constants;
  try {
    if (!fstatSync(inherited).isFIFO() && !isatty(inherited)) return inherited;
    const path = system.pathOfDescriptor(inherited);
    return path === undefined ? inherited : openSync(path, O_WRONLY | O_NONBLOCK | O_NOCTTY);
  } catch {
    return inherited;
  }
}
