import { Failure } from '../../base/errors.ts';
import { codeOf } from '../store/error-code.ts';
import type { ObjectStore, StoredObject } from '../store/object-store.ts';
import { writerName } from './names.ts';
import { Unreadable } from './packing.ts';

/** A read is repeated before its failure is believed, because data can be garbled in transit. */
export const readAttempts = 3;

/** The HTTP statuses with which a bucket asks for fewer requests. */
const throttlingStatuses: readonly unknown[] = [429, 503];

/**
 * Reads an object of a cluster's archive. The error alone does not say whether the object or the
 * whole store is at fault: a bucket answers 403 for both. The object is blamed only if it fails both
 * before and after a successful read of the lease.
 * @throws Unreadable if the object is at fault
 */
export async function getObject(
  store: ObjectStore,
  cluster: string,
  name: string,
): Promise<StoredObject | undefined> {
  try {
    return await store.get(name);
  } catch (error) {
    if (!mayConcernObject(error)) throw error;
  }
  await store.get(writerName(cluster));
  return store.get(name).catch((error: unknown) => {
    throw mayConcernObject(error) ? new Unreadable(name, error) : error;
  });
}

/** Returns true for the errors of a file system or a bucket, unless the bucket is merely busy. */
function mayConcernObject(error: unknown): error is Error {
  if (!(error instanceof Failure)) return codeOf(error) !== undefined;
  return !('status' in error && throttlingStatuses.includes(error.status));
}
