/** A failed request. The client receives the status and a JSON object with `code` and `message`. */
export class HttpError extends Error {
  override readonly name = 'HttpError';
  readonly status: number;
  /** A machine-readable code, such as `BODY_TOO_LARGE`. */
  readonly code: string;
  /** Additional fields for the response body. */
  readonly details: { readonly [field: string]: unknown };
  /** The response headers that the status calls for. The values must not come from the client. */
  readonly headers: Record<string, string> = {};

  constructor(
    status: number,
    code: string,
    message: string,
    details: { readonly [field: string]: unknown } = {},
  ) {
    super(message);
    this.status = status;
    this.code = code;
    this.details = details;
    // This makes browsers prompt for a user name and password.
    if (status === 401) this.headers['www-authenticate'] = 'Basic realm="dqlited"';
  }
}

/** Returns the error for a request that doesn't have the form its route expects. */
export function malformed(message: string): HttpError {
  return new HttpError(400, 'MALFORMED', message);
}

/**
 * Returns the error with its message duplicated in an `error` field of the response body. That is
 * the only field that clients of libSQL's original HTTP API read.
 */
export function withErrorField({ code, details, message, status }: HttpError): HttpError {
  return new HttpError(status, code, message, { ...details, error: message });
}

/** Returns the error for a request that the server has cut short while it was running. */
export function aborted(reason: string): HttpError {
  const message = `${reason}: the request may or may not have been carried out`;
  return new HttpError(500, 'OUTCOME_UNKNOWN', message);
}

/** Returns the error for a request that has not arrived in time. */
export function timedOut(): HttpError {
  return new HttpError(408, 'REQUEST_TIMEOUT', 'the request did not arrive in time');
}
