import { withoutSecrets } from '../../base/secrets.ts';

type Fields = Record<string, unknown>;

/** The properties of an error that a log may have. Others can hold anything: Node.js attaches sockets and requests, with their headers. */
const errorProperties = ['name', 'code', 'errno', 'syscall', 'path', 'address', 'port'] as const;

/** Deeper values are left out, which also ends circles. */
const MAX_DEPTH = 5;

/** A copy of the fields of a line that holds only plain data, and no secrets. */
export function loggable(fields: Fields, depth = 0): Fields {
  const entries = Object.entries(fields).map(([name, value]) => [name, copyOf(value, depth + 1)]);
  return Object.fromEntries(entries);
}

function copyOf(value: unknown, depth: number): unknown {
  if (typeof value === 'string') return withoutSecrets(value);
  if (typeof value === 'function' || depth > MAX_DEPTH) return undefined;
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
  // The class tells whether the error is expected, and needs a stack.
  return Object.setPrototypeOf(copy, Object.getPrototypeOf(error));
}
