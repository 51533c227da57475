/**
 * The trace categories and their descriptions, used by the `--trace` setting and docs/operations/tracing.md.
 */
export const traceParts = {
  requests: 'Every client request: its SQL, what it waited for, and its response',
  sql: 'Every statement that SQLite has executed, and every transaction from the log that was applied to a database',
  raft: 'Raft events: the log entry for each write, commits, votes and leadership changes',
  peers: 'Every message between servers',
  disk: 'Every durable write of the log, the term and the vote',
  snapshots: 'Snapshots that are written, sent and received',
  parameters:
    'The values that clients bind to statements. This is private data: it is traced only when you name this part',
} as const;

export type TracePart = keyof typeof traceParts;

export const tracePartNames = Object.keys(traceParts) as TracePart[];

/** The categories that `--trace 1` enables: all those that contain no private data. */
export const usualTraceParts = tracePartNames.filter((part) => part !== 'parameters');

/** Writes one line of the trace. */
export type TraceLine = (text: string) => void;

/**
 * One function per enabled category. Call it as `trace.disk?.(message)`, so that a disabled
 * category costs nothing and its message is never built.
 */
export type Trace = { readonly [Part in TracePart]?: TraceLine | undefined };

/** A trace with all categories disabled. */
export const noTrace: Trace = {};

/** Formats a count with a singular or plural noun, such as `1 page` or `2 pages`. */
export function counted(count: number, thing: string): string {
  return `${count} ${thing}${count === 1 ? '' : 's'}`;
}

/** Formats a duration for the trace, such as `0.270 ms`. */
export function milliseconds(duration: number): string {
  return `${duration.toFixed(3)} ms`;
}
