import { SerialQueue } from '../../base/serial-queue.ts';
import { hasKeyword } from '../../base/sql-kinds.ts';
import { requoteOnThread } from './explain-thread.ts';
import { allowsQuotedStrings, type Query, readObjects, type SchemaObject } from './schema.ts';

/** The size to which the thread's SQLite may grow. */
const heapBytes = 64 * 1024 ** 2;
/** Callers take turns, so that together they use no more than one thread and its memory. */
const queue = new SerialQueue();

/** Returns true for a view or trigger, whose names SQLite resolves only when a statement uses it. */
export function isResolvedOnUse({ type }: SchemaObject): boolean {
  return type === 'view' || type === 'trigger';
}

/** Returns false if an object certainly has no double-quoted string. */
export function mayHaveQuotedStrings({ sql, type }: SchemaObject): boolean {
  if (!sql.includes('"')) return false;
  return type !== 'table' || hasKeyword(sql, 'CHECK') || hasKeyword(sql, 'AS');
}

/**
 * Asks SQLite, on a thread, which of the `wanted` objects use double-quoted strings. Maps the SQL of
 * each of those to an equivalent with single quotes.
 */
export async function singleQuoted(
  objects: readonly SchemaObject[],
  wanted: (object: SchemaObject) => boolean,
): Promise<Map<string, string>> {
  const candidates = objects.filter((object) => wanted(object) && mayHaveQuotedStrings(object));
  if (candidates.length === 0) return new Map();
  const schema = { objects, statistics: [] };
  const rewritten = await queue.run(() => requoteOnThread({ schema, heapBytes }));
  return new Map(
    candidates.flatMap(({ name, sql, type }) => {
      const found = rewritten.find((one) => one.type === type && one.name === name);
      return found === undefined ? [] : [[sql, found.sql]];
    }),
  );
}

/**
 * Returns the replacements with which a dump has the same meaning under either rule. If the source
 * allows no double-quoted strings, one in a view or trigger is a mistake, and has to remain one.
 */
export async function singleQuotedForDump(query: Query): Promise<Map<string, string>> {
  const objects = await readObjects(query);
  const hasCandidates = objects.some((one) => isResolvedOnUse(one) && mayHaveQuotedStrings(one));
  const isAllowed = hasCandidates && (await allowsQuotedStrings(query));
  return singleQuoted(objects, (object) => isAllowed || !isResolvedOnUse(object));
}
