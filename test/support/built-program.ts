import { type ChildProcess, type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { buffer, text } from 'node:stream/consumers';
import { program } from './daemon.ts';

export interface RunOptions {
  readonly input?: string | Uint8Array;
  readonly cwd?: string;
  readonly onStart?: (child: ChildProcess) => void;
}

/** Runs the built program as a user would. The exit code is null if a signal terminated it. */
export async function builtDqlited(args: readonly string[], options: RunOptions = {}) {
  const child = spawn(program, args, { cwd: options.cwd });
  options.onStart?.(child);
  child.stdin.on('error', () => {}).end(options.input);
  return outcomeOf(child);
}

/** Collects what a process prints, and resolves once it has ended. */
export async function outcomeOf(child: ChildProcessWithoutNullStreams) {
  const [bytes, err] = await Promise.all([
    buffer(child.stdout),
    text(child.stderr),
    once(child, 'close'),
  ]);
  return { code: child.exitCode, out: bytes.toString(), err };
}
