import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import type { Test } from 'tap';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, program, temporaryDirectory } from '../support/daemon.ts';
import { outside } from '../support/outside.ts';

export interface LaunchOptions {
  /** Flags for `dqlited run`. */
  readonly flags?: readonly string[];
  /** Assignments such as `NAME=value`. */
  readonly variables?: readonly string[];
}

/** A server whose database `app` has a table `t` with the value 42, and a directory to run programs in. */
export async function launcherFor(t: Test) {
  const { address } = await daemonFor(t);
  const cwd = await temporaryDirectory(t);
  await dqlited([
    'sql',
    '--servers',
    address,
    'app',
    'CREATE TABLE t (v); INSERT INTO t VALUES (42)',
  ]);
  const spawnDirectly = (words: readonly string[]) => spawn(...outside('env', words), { cwd });
  const start = (words: readonly string[], { flags = [], variables = [] }: LaunchOptions = {}) => {
    const run = [program, 'run', '--servers', address, '--map', 'app.db=app', ...flags];
    return spawnDirectly([...variables, ...run, '--', ...words]);
  };
  const outputOf = async (child: ReturnType<typeof start>) => {
    child.stdin.end();
    const [out, err] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'close'),
    ]);
    return { code: child.exitCode, out, err };
  };
  return {
    address,
    cwd,
    spawnDirectly,
    /** Starts a program with `app` mapped at app.db. */
    start,
    /** Like `start`, but waits for the result. */
    run: (words: readonly string[], options?: LaunchOptions) => outputOf(start(words, options)),
    /** Runs a program without dqlited. */
    runDirectly: (words: readonly string[]) => outputOf(spawnDirectly(words)),
  };
}

/** The result of a program that has printed the value in the table, and nothing else. */
export const printed42 = { code: 0, out: '42\n', err: '' };
