import type { ClientSession } from './client-session.ts';

/** How many texts are remembered, and how long they may be. */
const MAX_TEXTS = 1000;
const MAX_TEXT_LENGTH = 2000;

/** The names of parameters by SQL text. They follow from the text alone, so SQLite is asked once. */
const known = new Map<string, readonly string[]>();

/**
 * The names of the parameters of a statement, with the character before them. A parameter without a name has an empty one.
 * @throws as `ClientSession.run`
 */
export async function parameterNames(
  session: ClientSession,
  sql: string,
): Promise<readonly string[]> {
  let names = known.get(sql);
  if (names === undefined) {
    names = (await session.inspect(sql)).parameters;
    if (sql.length > MAX_TEXT_LENGTH) return names;
    const [oldest] = known.keys();
    if (known.size >= MAX_TEXTS && oldest !== undefined) known.delete(oldest);
    known.set(sql, names);
  }
  return names;
}
