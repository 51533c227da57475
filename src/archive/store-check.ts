import { randomBytes } from 'node:crypto';
import type { ObjectStore } from './object-store.ts';

/** One thing that an archive needs of its store. */
export interface StoreFinding {
  readonly step: 'write' | 'list' | 'read' | 'conditional write' | 'delete';
  /** `lacking`: the archive works without it. */
  readonly result: 'ok' | 'lacking' | 'failed';
  readonly detail: string | undefined;
}

const probeBytes = 4096;

/** Writes, lists, reads and deletes one object, and says what the store lacks. Ends after the first step if nothing can be written. */
export async function checkStore(store: ObjectStore): Promise<StoreFinding[]> {
  // An object beside the folders of clusters is no part of any archive.
  const name = `check-${randomBytes(8).toString('hex')}`;
  const bytes = randomBytes(probeBytes);
  const isListed = async (): Promise<boolean> => {
    for await (const found of store.list('')) if (found === name) return true;
    return false;
  };
  const written = await attempt('write', () => store.put(name, bytes));
  if (written.result === 'failed') return [written];
  return [
    written,
    await attempt('list', async () => {
      if (!(await isListed())) throw new Error('the list lacks the object that was just written');
    }),
    await attempt('read', async () => {
      const found = await store.get(name);
      if (found === undefined) throw new Error('the object that was just written is missing');
      if (!found.bytes.equals(bytes)) throw new Error('the object comes back with other bytes');
    }),
    await attempt('conditional write', async () => {
      const tag = (await store.get(name))?.tag;
      if ((await store.replace(name, randomBytes(probeBytes), tag)) === undefined) {
        throw new Error('the object cannot be replaced');
      }
      const isIgnored = (await store.replace(name, bytes, tag)) !== undefined;
      return isIgnored || store.lacksConditions
        ? 'two servers may write at the same time for some seconds, which loses nothing'
        : undefined;
    }),
    await attempt('delete', async () => {
      await store.remove(name);
      if (await isListed()) throw new Error(`the object ${name} is still there`);
    }),
  ];
}

/** @param work rejects when the step fails, and resolves to a text when the store lacks something harmless */
async function attempt(
  step: StoreFinding['step'],
  work: () => Promise<unknown>,
): Promise<StoreFinding> {
  try {
    const detail = await work();
    if (typeof detail === 'string') return { step, result: 'lacking', detail };
    return { step, result: 'ok', detail: undefined };
  } catch (error) {
    return { step, result: 'failed', detail: (error as Error).message };
  }
}
