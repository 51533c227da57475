/** The steps from a name to a usable connection. */
export type DialStep = 'lookup' | 'connection' | 'certificate';

/** The error of the system or of OpenSSL that ended an attempt to connect, with its step. */
export interface DialError extends NodeJS.ErrnoException {
  readonly step: DialStep;
}

/** Marks `error` as a failure of `step`. */
export function failedAt(step: DialStep, error: Error): DialError {
  return Object.assign(error, { step });
}

/** Returns the error for an attempt that its caller gave up during `step`. */
export function abandonedAt(step: DialStep, message: string): DialError {
  return Object.assign(new Error(message), { code: 'ETIMEDOUT', step });
}

/** Finds the failed attempt to connect that caused `error`, if there is one. */
export function dialErrorOf(error: unknown): DialError | undefined {
  if (!(error instanceof Error)) return undefined;
  return 'step' in error ? (error as DialError) : dialErrorOf(error.cause);
}
