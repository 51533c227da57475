import { anySignal } from '../../../src/base/signals.ts';
import { ClientError } from './errors.ts';
import type { CallOptions } from './options.ts';

/** The longest time that a timer can run. */
const LONGEST_TIMER_MS = 2 ** 31 - 1;

/**
 * The limits of one call. A signal with a timeout would say the same, but it costs as much as the whole request: so one is only made
 * for what takes long in any case, such as the search for the leader.
 */
export class Deadline {
  /** On the clock of `performance.now()`. `Infinity`: the call may take forever. */
  readonly endsAt: number;
  /** With this signal the caller can end the call earlier. */
  readonly caller: AbortSignal | undefined;
  #signal: AbortSignal | undefined;

  constructor(endsAt: number, caller: AbortSignal | undefined) {
    this.endsAt = endsAt;
    this.caller = caller;
  }

  /** The limits that a call with these options has from now on. Undefined when it has none. */
  static of({ timeoutMs = Number.POSITIVE_INFINITY, signal }: CallOptions): Deadline | undefined {
    if (timeoutMs === Number.POSITIVE_INFINITY) return signal && new Deadline(timeoutMs, signal);
    return new Deadline(performance.now() + timeoutMs, signal);
  }

  /** How long a timer has to run until the deadline. 0: it has passed. */
  get restMs(): number {
    return Math.min(Math.max(0, Math.ceil(this.endsAt - performance.now())), LONGEST_TIMER_MS);
  }

  /** Whether the call has to end now. */
  get hasPassed(): boolean {
    return this.caller?.aborted === true || this.restMs === 0;
  }

  /** Both limits as one signal. */
  get signal(): AbortSignal | undefined {
    if (this.endsAt === Number.POSITIVE_INFINITY) return this.caller;
    this.#signal ??= eitherOf(AbortSignal.timeout(this.restMs), this.caller);
    return this.#signal;
  }
}

/** A signal or a deadline that can end a wait. */
export type Limit = AbortSignal | Deadline | undefined;

/** The limit as a `Deadline`. */
export function deadlineOf(limit: Limit): Deadline | undefined {
  if (limit === undefined || limit instanceof Deadline) return limit;
  return new Deadline(Number.POSITIVE_INFINITY, limit);
}

/** Limits that end a call as soon as one of both would. */
export function earlierOf(one: Deadline | undefined, other: Deadline | undefined) {
  if (one === undefined || other === undefined) return one ?? other;
  return new Deadline(Math.min(one.endsAt, other.endsAt), eitherOf(one.caller, other.caller));
}

/**
 * Rings when a moment has come. It is set again for every request, and hardly ever rings. So it starts no timer each time: the one
 * that runs looks, when it ends, how much time is left.
 */
export class Alarm {
  readonly #ring: () => void;
  #at = Number.POSITIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;
  #timerEndsAt = Number.POSITIVE_INFINITY;

  constructor(ring: () => void) {
    this.#ring = ring;
  }

  /** @param at on the clock of `performance.now()`. `Infinity`: it does not ring */
  set(at: number): void {
    this.#at = at;
    if (at < this.#timerEndsAt) this.#start();
  }

  /** Ends the timer. */
  stop(): void {
    this.#at = Number.POSITIVE_INFINITY;
    this.#timerEndsAt = Number.POSITIVE_INFINITY;
    clearTimeout(this.#timer);
  }

  #start(): void {
    clearTimeout(this.#timer);
    this.#timerEndsAt = this.#at;
    const restMs = Math.min(this.#at - performance.now(), LONGEST_TIMER_MS);
    this.#timer = setTimeout(() => this.#look(), restMs);
  }

  #look(): void {
    this.#timerEndsAt = Number.POSITIVE_INFINITY;
    if (this.#at === Number.POSITIVE_INFINITY) return;
    if (performance.now() < this.#at) {
      this.#start();
      return;
    }
    this.#at = Number.POSITIVE_INFINITY;
    this.#ring();
  }
}

/** A signal that is aborted when one of the limits is reached. Undefined when there is no limit. */
export function signalOf(options: CallOptions): AbortSignal | undefined {
  return Deadline.of(options)?.signal;
}

/** A signal that is aborted as soon as one of the two signals is. Undefined when there is no signal. */
export function eitherOf(
  one: AbortSignal | undefined,
  other: AbortSignal | undefined,
): AbortSignal | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return anySignal([one, other]);
}

/** The error of a call that an aborted signal has ended. */
export function errorOfSignal(signal: AbortSignal): ClientError {
  const isTimeout = signal.reason instanceof DOMException && signal.reason.name === 'TimeoutError';
  return isTimeout
    ? timeoutError()
    : new ClientError('aborted', 'aborted by the caller', { cause: signal.reason });
}

/** The error of a call that has reached its deadline. */
export function timeoutError(): ClientError {
  return new ClientError('timeout', 'the deadline passed');
}

/** Waits for `work`. Rejects as soon as the limit is reached; `work` itself goes on. */
export function untilAborted<T>(work: Promise<T>, limit: Limit): Promise<T> {
  const deadline = deadlineOf(limit);
  if (deadline === undefined) return work;
  const { caller } = deadline;
  return new Promise((resolve, reject) => {
    const alarm = new Alarm(() => reject(timeoutError()));
    const abort = (): void => reject(errorOfSignal(caller as AbortSignal));
    if (caller?.aborted) abort();
    caller?.addEventListener('abort', abort, { once: true });
    alarm.set(deadline.endsAt);
    work.then(resolve, reject).finally(() => {
      alarm.stop();
      caller?.removeEventListener('abort', abort);
    });
  });
}

/** Waits for `ms` milliseconds. Rejects as soon as the limit is reached. */
export async function pause(ms: number, limit: Limit): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const elapsed = new Promise<void>((resolve) => {
    timer = setTimeout(resolve, ms);
  });
  await untilAborted(elapsed, limit).finally(() => clearTimeout(timer));
}
