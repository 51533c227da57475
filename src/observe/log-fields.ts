import { withoutSecrets } from '../base/secrets.ts';

type Fields = Record<string, unknown>;

/**
 * The error properties that are safe to log. Others can hold anything: Node.js attaches sockets and
 * requests, including their headers.
 */
const errorProperties = ['name', 'code', 'errno', 'syscall', 'path', 'address', 'port'] as const;

/** Values nested more deeply are omitted, which also breaks cycles. */
const maxDepth = 5;

/** Returns a copy of a log line's fields that contains only plain data and no secrets. */
export function loggable(fields: Fields, depth = 0): Fields {
  const entries = Object.entries(fields).map(([name, value]) => [name, copyOf(value, depth + 1)]);
  return Object.fromEntries(entries);
}

function copyOf(value: unknown, depth: number): unknown {
  if (typeof value === 'string') return withoutSecrets(value);
  if (typeof value === 'function' || depth > maxDepth) return undefined;
  if (typeof value !== 'object' || value === null || value instanceof Date) return value;
  if (value instanceof Error) return copyOfError(value, depth);
  if (Array.isArray(value)) return value.map((item) => copyOf(item, depth + 1));
  const isPlain = [Object.prototype, null].includes(Object.getPrototypeOf(value));
  return isPlain ? loggable(value as Fields, depth) : `[${value.constructor?.name}]`;
}

function copyOfError(error: Error, depth: number): Error {
  const copy = new Error(withoutSecrets(error.message));
  copy.stack = withoutSecrets(error.stack ?? '');
  if (error.cause instanceof Error) copy.cause = copyOf(error.cause, depth + 1);
  for (const name of errorProperties) {
    const value = (error as unknown as Fields)[name];
    if (typeof value === 'string' || typeof value === 'number') {
      Object.assign(copy, { [name]: copyOf(value, depth) });
    }
  }
  // Give the copy the same class as the original error. The logger uses the class to decide whether
  // the error is an expected one or needs a stack trace.
  return Object.setPrototypeOf(copy, Object.getPrototypeOf(error));
}
