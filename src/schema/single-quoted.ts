import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { SerialQueue } from '../base/serial-queue.ts';
import { hasKeyword } from '../base/sql-kinds.ts';
import { allowsQuotedStrings, type Query, readObjects, type SchemaObject } from './schema.ts';
import type { Requoted } from './schema-copy.ts';

/** The worker's entry point: TypeScript when running from source, and JavaScript when compiled. */
const workerEntry = new URL(
  import.meta.url.endsWith('.ts') ? './requote-worker.ts' : './requote-worker.cjs',
  import.meta.url,
);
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
  const rewritten = await queue.run(() => requoteOnThread(objects));
  return new Map(
    candidates.flatMap(({ name, sql, type }) => {
      const found = rewritten.find((one) => one.type === type && one.name === name);
      return found === undefined ? [] : [[sql, found.sql]];
    }),
  );
}

async function requoteOnThread(objects: readonly SchemaObject[]): Promise<Requoted[]> {
  const worker = new Worker(workerEntry, { name: 'requote', workerData: objects });
  try {
    return (await once(worker, 'message'))[0];
  } finally {
    await worker.terminate();
  }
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
