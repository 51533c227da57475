import { constants } from 'node:os';
import { isatty } from 'node:tty';
import { handlesSignal, processGroupOf } from '../runtime/native/linux-system.ts';
import { loadLauncherAddon } from '../runtime/native/sqlite-extension.ts';
import { standardStreams } from './inheritance.ts';
import type { ServiceNotifier } from './service-notifier.ts';
import type { CaughtSignal } from './signal-catcher.ts';
import { bootTimeMs, type Supervisor } from './supervisor.ts';

const { SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGTSTP, SIGTTIN } = constants.signals;

/** These ask a service to end. What any other signal means is up to the program. */
const endSignals: readonly number[] = [SIGINT, SIGQUIT, SIGTERM];

/** Decides what becomes of each signal. The program gets it, exactly once, if there is a program. */
export class SignalRelay {
  /** The streams that were terminals when this process started. */
  readonly terminals = standardStreams.filter((stream) => isatty(stream));
  /** When a signal last asked the program to end, as in `bootTimeMs`. It may have had another use for it. */
  endRequestedAtMs = Number.NEGATIVE_INFINITY;
  readonly #ending = new AbortController();
  readonly #notifier: ServiceNotifier | undefined;
  readonly #deferred = new Set<number>();
  #program: Supervisor | undefined;

  constructor(notifier: ServiceNotifier | undefined) {
    this.#notifier = notifier;
  }

  /** Aborts, with the number of the signal, if one asks this process to end while there is no program. */
  get ending(): AbortSignal {
    return this.#ending.signal;
  }

  /** Relays signals to `program` until it has ended. */
  relayTo(program: Supervisor): void {
    this.#program = program;
    void program.ended.then(() => {
      this.#program = undefined;
      this.#deferred.clear();
    });
  }

  /** Sends the signals that have been waiting for the program to finish starting. */
  sendDeferred(): void {
    for (const number of this.#deferred) this.#program?.signal(number);
    this.#deferred.clear();
  }

  receive({ isForGroup, isFromKernel, number }: CaughtSignal): void {
    const program = this.#program;
    const isHangup =
      number === SIGHUP &&
      (isForGroup || isFromKernel) &&
      this.terminals.some((stream) => !isatty(stream));
    const isEnd = endSignals.includes(number) || isHangup;
    if (program === undefined) {
      const isJobControl = isFromKernel && (number === SIGTSTP || number === SIGTTIN);
      if (isEnd) this.#ending.abort(number);
      else if (isJobControl) loadLauncherAddon().takeDefaultAction(number);
      else this.#notifier?.confirmReload();
      return;
    }
    if (isEnd) this.endRequestedAtMs = bootTimeMs();
    // The program shares our process group, so that it keeps the terminal. Many servers take a second
    // Ctrl-C as an order to quit at once.
    if (isForGroup && processGroupOf(program.processId) === processGroupOf(process.pid)) return;
    // systemd does not reload a service that is starting, but it believes that this one is ready.
    if (!isEnd && this.#notifier?.isHidingStart && !handlesSignal(program.processId, number)) {
      this.#deferred.add(number);
      this.#notifier.confirmReload();
    } else program.signal(number);
  }
}
