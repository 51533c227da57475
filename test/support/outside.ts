/**
 * Returns a command line that runs a program as a user would, without the test runner's
 * NODE_OPTIONS, which would load the runner's modules into every Node.js process.
 */
export function outside(command: string, args: readonly string[]): [string, string[]] {
  return ['/usr/bin/env', ['-u', 'NODE_OPTIONS', command, ...args]];
}
