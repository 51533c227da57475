import { textCache } from '../../base/text-cache.ts';
import type { StatementDetails } from './wire-session.ts';

/** The part of `ClientSession` that asks SQLite about a statement. */
export interface Inspector {
  inspect(sql: string): Promise<StatementDetails>;
}

const cacheBytes = 2 * 1024 * 1024;
/** The approximate memory of one cached name. */
const nameBytes = 32;

/**
 * Caches parameter names by SQL string. They depend only on the SQL, so SQLite has to be asked only
 * once.
 */
const known = textCache<readonly string[]>(cacheBytes, (names) => names.length * nameBytes);

/** Like `parameterNames`, but returns undefined if SQLite would have to be asked. */
export function knownParameterNames(sql: string): readonly string[] | undefined {
  return known.get(sql);
}

/**
 * Returns the names of a statement's parameters, including their prefix characters. An anonymous
 * parameter has an empty name.
 * @throws the same errors as `ClientSession.run`
 */
export async function parameterNames(session: Inspector, sql: string): Promise<readonly string[]> {
  let names = known.get(sql);
  if (names === undefined) {
    names = (await session.inspect(sql)).parameters;
    known.set(sql, names);
  }
  return names;
}
