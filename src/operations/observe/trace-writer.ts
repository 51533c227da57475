import { writeSync } from 'node:fs';
import type { ServerId } from '../../base/ids.ts';
import { escaped } from '../../base/terminal-text.ts';
import { type Trace, type TracePart, tracePartNames } from '../../base/trace.ts';
import { hostMs } from '../../runtime/process/node-clock.ts';

/** What a thread needs to write lines of the trace. Plain data, which may cross to another thread. */
export interface TraceOptions {
  readonly parts: readonly TracePart[];
  /** The id of this server. It is in every line, because the traces of several servers are often sorted into one. */
  readonly server: ServerId;
  /** The difference between the time since 1970 and `hostMs`. All threads add it, so that their times agree. */
  readonly clockOffsetMs: number;
}

const partWidth = Math.max(...tracePartNames.map((part) => part.length));

/** A pipe takes up to this many bytes in one piece. So lines of two threads never mix. */
const maxLineBytes = 4096;

/** The options with which every thread calls `openTrace`. */
export function traceOptions(parts: readonly TracePart[], server: ServerId): TraceOptions {
  return { parts, server, clockOffsetMs: parts.length === 0 ? 0 : clockOffsetMs() };
}

/**
 * Measures the offset to the microsecond. `Date.now` only has milliseconds, but it is exact at the moment when it changes.
 * If the process is interrupted at this moment, the measured offset is too small. So the largest of five results is used.
 */
function clockOffsetMs(): number {
  let offsetMs = 0;
  for (let measured = 0; measured < 5; measured++) {
    const before = Date.now();
    let now = before;
    while (now === before) now = Date.now();
    offsetMs = Math.max(offsetMs, now - hostMs());
  }
  return offsetMs;
}

/**
 * Writes the trace of the calling thread to stderr. A line is written when the call returns. So the lines of all threads are
 * in the right order, and no line is lost when the process dies.
 */
export function openTrace({ parts, server, clockOffsetMs }: TraceOptions): Trace {
  const lines = parts.map((part) => {
    const head = `server ${server} ${part.padEnd(partWidth)}`;
    const write = (text: string): void =>
      writeLine(`${timeOfDay(hostMs() + clockOffsetMs)} ${head} ${escaped(text)}`);
    return [part, write] as const;
  });
  return Object.fromEntries(lines);
}

/** `12:34:56.123456`, in UTC like the times in the log. */
export function timeOfDay(sinceEpochMs: number): string {
  const microseconds = Math.floor((sinceEpochMs % 1) * 1000);
  const upToMilliseconds = new Date(sinceEpochMs).toISOString().slice(11, 23);
  return `${upToMilliseconds}${String(microseconds).padStart(3, '0')}`;
}

/** The line with its line break. A line that is too long for one piece is cut. */
export function pieceOf(line: string): Buffer {
  const bytes = Buffer.from(`${line}\n`);
  if (bytes.length <= maxLineBytes) return bytes;
  const mark = '…\n';
  // With `stream` the decoder leaves out a character that was cut in the middle.
  const kept = bytes.subarray(0, maxLineBytes - Buffer.byteLength(mark));
  return Buffer.from(new TextDecoder().decode(kept, { stream: true }) + mark);
}

const sleeper = new Int32Array(new SharedArrayBuffer(4));

function writeLine(line: string): void {
  const bytes = pieceOf(line);
  for (;;) {
    try {
      writeSync(2, bytes);
      return;
    } catch (error) {
      // EAGAIN: the reader of the trace is slower than the server, so the server waits. After any other error the line is
      // lost.
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') return;
      Atomics.wait(sleeper, 0, 0, 1);
    }
  }
}
