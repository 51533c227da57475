/** An error as a message: threads cannot send each other its class. */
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

/** The error of the other thread. Use its `name` and `code`, not its class. */
export function unpackError({ name, message, code, stack }: PackedError): Error {
  return Object.assign(new Error(message), { name, code, stack });
}
