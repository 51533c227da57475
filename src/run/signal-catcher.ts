import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { Failure } from '../base/errors.ts';
import { findSupervisor, loadLauncherAddon } from '../runtime/native/sqlite-extension.ts';

export interface CaughtSignal {
  readonly number: number;
  /** True if it was sent to the whole process group, as Ctrl-C is. */
  readonly isForGroup: boolean;
  /** True if no process has sent it, which usually means that the terminal has. */
  readonly isFromKernel: boolean;
}

/**
 * Catches every signal that this process has not caused itself. The signals pass through a small
 * process in the same group, which finds out how they were sent. See
 * native-aio/vfs/supervisor/observer.rs.
 */
export class SignalCatcher {
  /** Resolves once signals can be told apart. */
  readonly ready: Promise<void>;
  readonly #addon = loadLauncherAddon();
  readonly #directory: string;
  readonly #onSignal: (signal: CaughtSignal) => void;
  #observer: ChildProcess | undefined;

  /** @param directory is removed if this process is killed */
  constructor(directory: string, onSignal: (signal: CaughtSignal) => void) {
    this.#directory = directory;
    this.#onSignal = onSignal;
    this.ready = this.#observe();
  }

  /** From now on, signals are dropped. */
  close(): void {
    this.#observer?.removeAllListeners('exit').kill('SIGKILL');
  }

  async #observe(): Promise<void> {
    const observer = spawn(findSupervisor(), ['--observe'], {
      // A command that signals dqlited by name must not look as if it had signaled the group.
      argv0: 'signal-observer',
      env: { DQLITED_RUN_DIRECTORY: this.#directory },
      stdio: [this.#addon.divertSignals(), 'pipe', 'ignore'],
    });
    this.#observer = observer;
    // Node.js has just installed its handler for SIGCHLD.
    this.#addon.divertSignals();
    await new Promise<void>((resolve, reject) => {
      const fail = (reason: string) => reject(new Failure(`cannot catch signals: ${reason}`));
      observer.on('error', ({ message }) => fail(message));
      observer.on('exit', (code) => {
        // Signals wait in the pipe for the next observer.
        if (!code) this.#observe().then(resolve, reject);
        else fail(`${findSupervisor()} has exited with code ${code}`);
      });
      createInterface({ input: observer.stdout as Readable }).on('line', (line) => {
        if (line === '') return resolve();
        const [number, target, origin] = line.split(' ');
        this.#onSignal({
          number: Number(number),
          isForGroup: target === 'group',
          isFromKernel: origin === 'kernel',
        });
      });
    });
  }
}
