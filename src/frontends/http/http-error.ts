/** A request that cannot be carried out. The client gets the status, and an object with `code` and `message`. */
export class HttpError extends Error {
  override readonly name = 'HttpError';
  readonly status: number;
  /** For programs: `BODY_TOO_LARGE`. */
  readonly code: string;
  /** More fields of the answer. */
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

/** The request does not have the form that its route needs. */
export function malformed(message: string): HttpError {
  return new HttpError(400, 'MALFORMED', message);
}

/** Repeats the message as `error`, the only field that clients of libSQL's first HTTP API read. */
export function withErrorField({ code, details, message, status }: HttpError): HttpError {
  return new HttpError(status, code, message, { ...details, error: message });
}
