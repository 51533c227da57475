import type { ServerId } from '../base/ids.ts';
import { escaped } from '../base/terminal-text.ts';
import { type Trace, type TracePart, tracePartNames } from '../base/trace.ts';
import { hostMs } from '../runtime/process/node-clock.ts';
import { standardError } from '../runtime/process/standard-streams.ts';

/** What a thread needs to write trace lines, as plain data that can be sent to another thread. */
export interface TraceOptions {
  readonly parts: readonly TracePart[];
  /**
   * This server's id. It appears in every line, because the traces of several servers are often
   * merged.
   */
  readonly server: ServerId;
  /**
   * The offset from the host's monotonic clock (`hostMs`) to Unix time. All threads use the same
   * offset, so that their timestamps agree.
   */
  readonly clockOffsetMs: number;
}

const partWidth = Math.max(...tracePartNames.map((part) => part.length));

/**
 * The maximum size of a line. Pipe writes up to this size are atomic, so lines from different
 * threads never interleave.
 */
const maxLineBytes = 4096;

/** Returns the options that every thread passes to `openTrace`. */
export function traceOptions(parts: readonly TracePart[], server: ServerId): TraceOptions {
  return { parts, server, clockOffsetMs: parts.length === 0 ? 0 : clockOffsetMs() };
}

/**
 * Measures the offset from the host's monotonic clock to Unix time, with microsecond precision.
 * `Date.now` has only millisecond resolution, but it is exact at the instant its value changes, so
 * this spins until that happens. If the thread is preempted at that instant, the result is too
 * small, so this takes the largest of five measurements.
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

/** Returns a trace that writes the calling thread's lines to stderr. */
export function openTrace({ parts, server, clockOffsetMs }: TraceOptions): Trace {
  const lines = parts.map((part) => {
    const head = `server ${server} ${part.padEnd(partWidth)}`;
    const write = (text: string): void =>
      standardError.write(
        pieceOf(`${timeOfDay(hostMs() + clockOffsetMs)} ${head} ${escaped(text)}`),
      );
    return [part, write] as const;
  });
  return Object.fromEntries(lines);
}

/** Formats a time as `12:34:56.123456`, in UTC like the log's timestamps. */
export function timeOfDay(sinceEpochMs: number): string {
  const microseconds = Math.floor((sinceEpochMs % 1) * 1000);
  const upToMilliseconds = new Date(sinceEpochMs).toISOString().slice(11, 23);
  return `${upToMilliseconds}${String(microseconds).padStart(3, '0')}`;
}

/** Appends the newline to a line, truncating the line to fit in one atomic write. */
export function pieceOf(line: string): string {
  if (Buffer.byteLength(line) < maxLineBytes) return `${line}\n`;
  const mark = '…\n';
  // Truncation may cut a multi-byte character in half. The `stream` option makes the decoder drop
  // the partial character instead of emitting a replacement character.
  const kept = Buffer.from(line).subarray(0, maxLineBytes - Buffer.byteLength(mark));
  return new TextDecoder().decode(kept, { stream: true }) + mark;
}
