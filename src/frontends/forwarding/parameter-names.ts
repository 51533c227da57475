import type { ClientSession } from './client-session.ts';

/** Bounds on the number of cached statements and on the length of each. */
const maxTexts = 1000;
const maxTextLength = 2000;

/**
 * Caches parameter names by SQL string. They depend only on the SQL, so SQLite has to be asked only
 * once.
 */
const known = new Map<string, readonly string[]>();

/**
 * Returns the names of a statement's parameters, including their prefix characters. An anonymous
 * parameter has an empty name.
 * @throws the same errors as `ClientSession.run`
 */
export async function parameterNames(
  session: ClientSession,
  sql: string,
): Promise<readonly string[]> {
  let names = known.get(sql);
  if (names === undefined) {
    names = (await session.inspect(sql)).parameters;
    if (sql.length > maxTextLength) return names;
    const [oldest] = known.keys();
    if (known.size >= maxTexts && oldest !== undefined) known.delete(oldest);
    known.set(sql, names);
  }
  return names;
}
