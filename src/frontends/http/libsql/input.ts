import { NumberLiteral } from '../body/json-parser.ts';
import { HttpError, malformed } from '../http-error.ts';

/** An unvalidated JSON object from a client. */
export type Fields = { readonly [field: string]: unknown };

/**
 * The maximum number of requests in a pipeline or steps in a batch, as documented in docs/reference/http.md.
 */
const maxItems = 1_000_000;

/** @throws HttpError */
export function fieldsOf(value: unknown, what: string): Fields {
  const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
  if (isObject && !(value instanceof NumberLiteral)) return value as Fields;
  throw malformed(`${what} must be an object`);
}

/** @throws HttpError */
export function listOf(value: unknown, what: string): readonly unknown[] {
  if (!Array.isArray(value)) throw malformed(`${what} must be an array`);
  if (value.length <= maxItems) return value;
  throw new HttpError(413, 'REQUEST_TOO_LARGE', `${what} has more than ${maxItems} items`);
}

/** @throws HttpError */
export function textOf(value: unknown, what: string): string {
  if (typeof value === 'string') return value;
  throw malformed(`${what} must be a string`);
}
