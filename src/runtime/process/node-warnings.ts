import type { Logger } from '../../base/logger.ts';

/** The log message for a warning from Node.js. */
export const nodeWarning = 'Node.js warning';

/** The warnings buffered by `keepNodeWarnings`. */
const kept: Error[] = [];

/**
 * Routes this thread's Node.js warnings, such as deprecations and leaks, to the log. By default
 * they go to stderr as plain text, interleaved with the JSON log lines.
 */
export function logNodeWarnings(logger: Logger): void {
  const log = (warning: Error): void => logger.warn({ err: warning }, nodeWarning);
  listen(log);
  for (const warning of kept.splice(0)) log(warning);
}

/** Buffers Node.js warnings until a logger exists and `logNodeWarnings` can write them. */
export function keepNodeWarnings(): void {
  listen((warning) => kept.push(warning));
}

function listen(listener: (warning: Error) => void): void {
  // Remove Node's default listener, which prints warnings to stderr. It is initially the only one.
  process.removeAllListeners('warning');
  process.on('warning', listener);
}
