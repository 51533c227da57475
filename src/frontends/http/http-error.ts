/** A failed request. The client receives the status and a JSON object with `code` and `message`. */
export class HttpError extends Error {
  override readonly name = 'HttpError';
  readonly status: number;
  /** A machine-readable code, such as `BODY_TOO_LARGE`. */
  readonly code: string;
  /** Additional fields for the response body. */
  readonly details: { readonly [field: string]: unknown };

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
