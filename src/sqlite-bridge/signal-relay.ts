import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { processGroupOf } from '../runtime/native/linux-system.ts';
import type { Supervisor } from './supervisor.ts';

const names = ['HUP', 'INT', 'QUIT', 'TERM', 'USR1', 'USR2', 'ALRM', 'WINCH'] as const;

/**
 * The observer prints the name of each signal that it receives, and answers each line on its input
 * with an empty one. The end of its input means that this process is gone, even if it was killed, so
 * the observer also removes the directory of the socket.
 */
const observerScript = `
for name in ${names.join(' ')}; do trap "signalled=1; echo $name" $name; done
echo
while signalled=; do
  if read -r line; then echo; elif [ -z "$signalled" ]; then break; fi
done
rm -rf -- "$1"`;

/**
 * Passes signals on to the program, exactly once.
 *
 * The program shares our process group, so that it keeps the terminal. It has therefore already
 * received a signal that was sent to the group, such as Ctrl-C, and many servers take a second one
 * as an order to quit at once. Node.js does not reveal how a signal was sent. A small shell in the
 * same group, the observer, does: if it has the signal too, so has the program.
 */
export class SignalRelay {
  /** Resolves once signals can be told apart. */
  readonly ready: Promise<void>;
  readonly #observer: ChildProcess;
  /** The signals that the observer has received, and that have not been matched with ours yet. */
  readonly #observed = new Set<string>();
  /** The callbacks that wait for the observer's next responses. */
  readonly #waiting: (() => void)[] = [];
  #isObserving = true;

  /** @param directory is removed when this process exits */
  constructor(directory: string) {
    const observer = spawn('/bin/sh', ['-c', observerScript, 'sh', directory], {
      stdio: ['pipe', 'pipe', 'ignore'],
    });
    this.#observer = observer;
    this.ready = new Promise((resolve) => this.#waiting.push(resolve));
    createInterface({ input: observer.stdout }).on('line', (line) => {
      if (line === '') this.#waiting.shift()?.();
      else this.#observed.add(line);
    });
    // Without the observer, as in an image that has no shell, every signal is passed on.
    const lost = (): void => {
      this.#isObserving = false;
      for (const callback of this.#waiting.splice(0)) callback();
    };
    observer.on('error', lost).on('close', lost).stdin.on('error', lost);
  }

  /** Calls `start`, and relays signals to the program that it returns until that has ended. */
  relayTo(start: () => Supervisor): Supervisor {
    this.#observed.clear();
    const listeners = names.map((name) => {
      const listener = (): void =>
        this.#afterObserver(() => {
          const hasIt =
            this.#observed.delete(name) &&
            processGroupOf(program.processId) === processGroupOf(process.pid);
          if (!hasIt) program.signal(`SIG${name}`);
        });
      process.on(`SIG${name}`, listener);
      return () => process.off(`SIG${name}`, listener);
    });
    // The listeners come first, so that no signal can end this process, which would kill the program.
    const program = start();
    void program.ended.then(() => {
      for (const remove of listeners) remove();
    });
    return program;
  }

  close(): void {
    this.#observer.kill('SIGKILL');
  }

  /** Calls back once the observer has reported the signals that it has received so far. */
  #afterObserver(callback: () => void): void {
    if (!this.#isObserving) {
      callback();
      return;
    }
    this.#waiting.push(callback);
    this.#observer.stdin?.write('\n');
  }
}
