import { anySignal } from '../base/signals.ts';
import { ClientError } from './client-error.ts';

/** The timeout and the signal that a caller has given, either of which ends the call. */
interface CallLimits {
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The maximum delay that `setTimeout` supports. */
const maxTimerMs = 2 ** 31 - 1;

/**
 * The timeout and abort signal of one call. A single `AbortSignal` could express both, but creating
 * one takes as much time as the rest of the request. A combined signal is therefore created only
 * for operations that are slow anyway, such as leader discovery.
 */
export class Deadline {
  /** The deadline in `performance.now()` time, or `Infinity` for none. */
  readonly endsAt: number;
  /** The signal with which the caller can cancel the call. */
  readonly caller: AbortSignal | undefined;
  #signal: AbortSignal | undefined;

  constructor(endsAt: number, caller: AbortSignal | undefined) {
    this.endsAt = endsAt;
    this.caller = caller;
  }

  /**
   * Returns the deadline for a call that starts now, or undefined if it has neither a timeout nor a
   * signal.
   */
  static of({ timeoutMs = Number.POSITIVE_INFINITY, signal }: CallLimits): Deadline | undefined {
    if (timeoutMs === Number.POSITIVE_INFINITY) return signal && new Deadline(timeoutMs, signal);
    return new Deadline(performance.now() + timeoutMs, signal);
  }

  /** The time remaining, as a timer delay. 0 once the deadline has passed. */
  get remainingMs(): number {
    return Math.min(Math.max(0, Math.ceil(this.endsAt - performance.now())), maxTimerMs);
  }

  /** Whether the call has timed out or been aborted. */
  get hasPassed(): boolean {
    return this.caller?.aborted === true || this.remainingMs === 0;
  }

  /** The error for a call whose deadline has passed. */
  get error(): ClientError {
    return this.caller?.aborted === true ? errorOfSignal(this.caller) : timeoutError();
  }

  /** A signal that combines the timeout with the caller's signal. */
  get signal(): AbortSignal | undefined {
    if (this.endsAt === Number.POSITIVE_INFINITY) return this.caller;
    this.#signal ??= eitherOf(AbortSignal.timeout(this.remainingMs), this.caller);
    return this.#signal;
  }
}

/** A signal or a deadline that can end a wait. */
export type Limit = AbortSignal | Deadline | undefined;

/** Normalizes a `Limit` to a `Deadline`. */
export function deadlineOf(limit: Limit): Deadline | undefined {
  if (limit === undefined || limit instanceof Deadline) return limit;
  return new Deadline(Number.POSITIVE_INFINITY, limit);
}

/**
 * Throws if the call has already timed out or been aborted. Such a call must not send its request,
 * because a short write would complete before it could be interrupted.
 */
export function checkLimit(limit: Limit): void {
  const deadline = deadlineOf(limit);
  if (deadline?.hasPassed === true) throw deadline.error;
}

/** Combines two deadlines into one that expires as soon as either does. */
export function earlierOf(one: Deadline | undefined, other: Deadline | undefined) {
  if (one === undefined || other === undefined) return one ?? other;
  return new Deadline(Math.min(one.endsAt, other.endsAt), eitherOf(one.caller, other.caller));
}

/**
 * A timer that is cheap to reset, for a timeout that is set on every request and rarely fires.
 * Postponing it does not start a new timer. Instead, the running timer checks the remaining time
 * when it expires.
 */
export class Alarm {
  readonly #ring: () => void;
  readonly #keepsAlive: boolean;
  #at = Number.POSITIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;
  #timerEndsAt = Number.POSITIVE_INFINITY;

  /** @param keepsAlive whether the timer keeps the process from exiting */
  constructor(ring: () => void, keepsAlive = true) {
    this.#ring = ring;
    this.#keepsAlive = keepsAlive;
  }

  /** @param at the expiry in `performance.now()` time, or `Infinity` to disarm the alarm */
  set(at: number): void {
    this.#at = at;
    if (at < this.#timerEndsAt) this.#start();
  }

  /** Cancels the timer. */
  stop(): void {
    this.#at = Number.POSITIVE_INFINITY;
    this.#timerEndsAt = Number.POSITIVE_INFINITY;
    clearTimeout(this.#timer);
  }

  #start(): void {
    clearTimeout(this.#timer);
    this.#timerEndsAt = this.#at;
    const restMs = Math.min(Math.max(0, this.#at - performance.now()), maxTimerMs);
    this.#timer = setTimeout(() => this.#onTimer(), restMs);
    if (!this.#keepsAlive) this.#timer.unref();
  }

  #onTimer(): void {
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

/**
 * Returns a signal that aborts on timeout or cancellation, or undefined if the options specify
 * neither.
 */
export function signalOf(options: CallLimits): AbortSignal | undefined {
  return Deadline.of(options)?.signal;
}

/**
 * Returns a signal that aborts as soon as either signal does, or undefined if both are undefined.
 */
export function eitherOf(
  one: AbortSignal | undefined,
  other: AbortSignal | undefined,
): AbortSignal | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return anySignal([one, other]);
}

/** Returns the `timeout` or `aborted` error for an aborted signal. */
export function errorOfSignal(signal: AbortSignal): ClientError {
  const isTimeout = signal.reason instanceof DOMException && signal.reason.name === 'TimeoutError';
  return isTimeout
    ? timeoutError()
    : new ClientError('aborted', 'aborted by the caller', { cause: signal.reason });
}

/** Returns the error for a call that has timed out. */
export function timeoutError(): ClientError {
  return new ClientError('timeout', 'the deadline passed');
}

/** Waits for `work`, but rejects on timeout or abort. `work` itself is not cancelled. */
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

/** Sleeps for `ms` milliseconds, but rejects on timeout or abort. */
export async function pause(ms: number, limit: Limit): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const elapsed = new Promise<void>((resolve) => {
    timer = setTimeout(resolve, ms);
  });
  await untilAborted(elapsed, limit).finally(() => clearTimeout(timer));
}
