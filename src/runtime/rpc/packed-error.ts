/**
 * An error as plain data, so that it can be sent to another thread. The error's class is not
 * preserved.
 */
export interface PackedError {
  readonly name: string;
  readonly message: string;
  readonly code: unknown;
  readonly stack: string | undefined;
}

export function packError(error: unknown): PackedError {
  if (!(error instanceof Error)) {
    return { name: 'Error', message: String(error), code: undefined, stack: undefined };
  }
  const { name, message, stack } = error;
  return { name, message, stack, code: 'code' in error ? error.code : undefined };
}

/**
 * Reconstructs an error from the other thread. Identify it by its `name` and `code`, not by its
 * class.
 */
export function unpackError({ name, message, code, stack }: PackedError): Error {
  return Object.assign(new Error(message), { name, code, stack });
}
