import type { Logger } from '../../base/logger.ts';

/** The warnings that `keepNodeWarnings` has kept. */
const kept: Error[] = [];

/**
 * Writes the warnings of Node.js (deprecations, leaks) on the calling thread to the log. By default Node prints them to
 * stderr as plain text, between the JSON lines of the log.
 */
export function logNodeWarnings(logger: Logger): void {
  const log = (warning: Error): void => logger.warn({ err: warning }, 'warning of Node.js');
  listen(log);
  for (const warning of kept.splice(0)) log(warning);
}

/** Keeps the warnings of Node.js until there is a logger: `logNodeWarnings` writes them then. */
export function keepNodeWarnings(): void {
  listen((warning) => kept.push(warning));
}

function listen(listener: (warning: Error) => void): void {
  // At first the only listener is the one of Node that prints the warnings.
  process.removeAllListeners('warning');
  process.on('warning', listener);
}
