import { randomBytes } from 'node:crypto';
import type { ObjectStore } from './object-store.ts';

/** The result of testing one operation that the archive needs from its store. */
export interface StoreFinding {
  readonly step: 'write' | 'list' | 'read' | 'conditional write' | 'delete';
  /** `lacking` means that the operation is unsupported, but the archive works without it. */
  readonly result: 'ok' | 'lacking' | 'failed';
  readonly detail: string | undefined;
}

const probeBytes = 4096;

/**
 * Tests a store by writing, listing, reading and deleting one object. Stops early if the write
 * fails.
 */
export async function checkStore(store: ObjectStore): Promise<StoreFinding[]> {
  // Give the test object a top-level name. It then lies outside every cluster's directory, so the
  // test cannot affect an archive.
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
      if (!(await isListed()))
        throw new Error('the object that was just written is missing from the listing');
    }),
    await attempt('read', async () => {
      const found = await store.get(name);
      if (found === undefined) throw new Error('the object that was just written is missing');
      if (!found.bytes.equals(bytes))
        throw new Error('the object was read back with different contents');
    }),
    await attempt('conditional write', async () => {
      const tag = (await store.get(name))?.tag;
      if ((await store.replace(name, randomBytes(probeBytes), tag)) === undefined) {
        throw new Error('the object cannot be replaced');
      }
      const isIgnored = (await store.replace(name, bytes, tag)) !== undefined;
      return isIgnored || store.lacksConditions
        ? 'two servers may both write for a few seconds, which is harmless'
        : undefined;
    }),
    await attempt('delete', async () => {
      await store.remove(name);
      if (await isListed()) throw new Error(`the object ${name} is still there`);
      return store.keepsVersions
        ? 'the bucket keeps old versions, so expiry frees nothing: add a lifecycle rule that deletes noncurrent versions'
        : undefined;
    }),
  ];
}

/**
 * @param work rejects if the step fails, or resolves to a message if the store has a harmless
 * limitation
 */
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
