import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { type DaemonOptions, daemonCommand } from './daemon.ts';
import { outside } from './outside.ts';

/**
 * A test's `skip` option: the reason why this machine cannot run an `InjectedDaemon`, or false if
 * it can.
 */
export const noStrace =
  spawnSync('strace', ['-V']).status === 0 ? false : 'strace is not installed';

/** A daemon that runs under strace, which injects errors or delays into its system calls. */
export class InjectedDaemon {
  readonly ended: Promise<number | null>;
  readonly ready: Promise<void>;
  readonly #child: ChildProcess;
  log = '';

  /** @param injection the argument of `strace -e inject=`, such as `pwritev2:error=EIO:when=30+` */
  constructor(options: DaemonOptions & { readonly port: number }, injection: string) {
    const { command, args } = daemonCommand(options);
    const [call] = injection.split(':');
    const tracing = ['-f', '-qq', '--seccomp-bpf', '-o', '/dev/null', '-e', `trace=${call}`];
    this.#child = spawn(
      ...outside('strace', [...tracing, '-e', `inject=${injection}`, command, ...args]),
      { stdio: ['ignore', 'pipe', 'pipe'], detached: true },
    );
    this.#child.stderr?.on('data', (bytes) => {
      this.log += bytes;
    });
    this.ready = new Promise((resolve) => this.#child.stdout?.once('data', () => resolve()));
    this.ended = new Promise((resolve) => this.#child.once('close', resolve));
  }

  /** Kills strace and the daemon. */
  kill(): void {
    if (this.#child.pid === undefined || this.#child.exitCode !== null) return;
    try {
      process.kill(-this.#child.pid, 'SIGKILL');
    } catch {
      // The processes have already exited.
    }
  }
}
