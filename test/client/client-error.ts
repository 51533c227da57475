import { ClientError } from '../../src/client/index.ts';

/**
 * Returns the error of a call that is expected to fail.
 * @throws Error if the call succeeds or fails with a different error type
 */
export async function clientErrorOf(call: Promise<unknown>): Promise<ClientError> {
  const error = await call.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  if (error instanceof ClientError) return error;
  throw new Error(`no ClientError but ${error}`);
}
