import { Failure } from '../../base/errors.ts';
import type { ObjectStore, StoredObject } from './object-store.ts';
import { type ListPosition, Refusal, type S3Request, type S3Requests } from './s3-requests.ts';

/**
 * How a store expects the ETag in `If-Match`. Ceph and DigitalOcean require it unquoted, and some
 * stores do not support conditional writes at all.
 */
const dialects = ['quoted', 'unquoted', 'none'] as const;
type Dialect = (typeof dialects)[number];

/** The HTTP statuses for a failed or unsupported precondition. */
const conditionStatuses = [404, 409, 412, 501];

/** Stores objects in an S3 bucket. */
export class S3Store implements ObjectStore {
  readonly #requests: S3Requests;
  readonly #prefix: string;
  /** The `If-Match` style that the store last accepted. */
  #dialect: Dialect = 'quoted';
  #listsHaveTokens = true;

  /** @param path the key prefix within the bucket, without a trailing slash. May be empty */
  constructor(requests: S3Requests, path: string) {
    this.#requests = requests;
    this.#prefix = path === '' ? '' : `${path}/`;
  }

  get lacksConditions(): boolean {
    return this.#dialect === 'none';
  }

  get keepsVersions(): boolean {
    return this.#requests.hasSeenVersion;
  }

  async *list(directory: string, after = ''): AsyncGenerator<string> {
    for await (const { name } of this.#entries(directory, after)) yield name;
  }

  async sizeOf(directory: string): Promise<number> {
    let total = 0;
    for await (const { bytes, name } of this.#entries(directory, '')) {
      total += name.endsWith('/') ? await this.sizeOf(`${directory}/${name.slice(0, -1)}`) : bytes;
    }
    return total;
  }

  async *#entries(
    directory: string,
    after: string,
  ): AsyncGenerator<{ name: string; bytes: number }> {
    const prefix = this.#prefix + (directory === '' ? '' : `${directory}/`);
    let last = prefix + after;
    let location: ListPosition = after === '' ? {} : { StartAfter: last };
    if (!this.#listsHaveTokens) location = { Marker: last };
    for (;;) {
      const { isTruncated, keys, sizes, token } = await this.#requests.list(prefix, location);
      for (const key of keys) {
        if (key <= last || !key.startsWith(prefix)) continue;
        last = key;
        yield { name: key.slice(prefix.length), bytes: sizes.get(key) ?? 0 };
      }
      if (!isTruncated) return;
      if (token === undefined) this.#listsHaveTokens = false;
      const next: ListPosition =
        token === undefined ? { Marker: last } : { ContinuationToken: token };
      if (JSON.stringify(next) === JSON.stringify(location)) {
        throw new Failure(
          `the bucket truncated the listing of ${prefix}, without a continuation token`,
        );
      }
      location = next;
    }
  }

  async get(name: string): Promise<StoredObject | undefined> {
    const key = this.#prefix + name;
    const response = await unlessRefused([404], this.#requests.send({ method: 'GET', key }));
    return response && { bytes: response.body, tag: response.tag ?? '' };
  }

  async put(name: string, bytes: Buffer): Promise<void> {
    await this.#put({ key: this.#prefix + name, body: bytes });
  }

  async replace(
    name: string,
    bytes: Buffer,
    expected: string | undefined,
  ): Promise<string | undefined> {
    const object = { key: this.#prefix + name, body: bytes };
    const isUnchanged = async (): Promise<boolean> => (await this.get(name))?.tag === expected;
    // If the write is rejected even though the object is unchanged, the store did not understand
    // the condition. Retry with the next `If-Match` style.
    const others = dialects.filter((one) => one !== this.#dialect && one !== 'none');
    for (const dialect of this.#dialect === 'none' ? [] : [this.#dialect, ...others]) {
      const put = this.#put({ ...object, condition: conditionOf(expected, dialect) });
      const tag = await unlessRefused(conditionStatuses, put);
      if (tag !== undefined) {
        if (expected !== undefined) this.#dialect = dialect;
        return tag;
      }
      if (!(await isUnchanged())) return undefined;
    }
    // Fall back to an unconditional write. Two servers may now both succeed, which is harmless (see
    // writer-lease.ts).
    if (this.#dialect === 'none' && !(await isUnchanged())) return undefined;
    this.#dialect = 'none';
    return this.#put(object);
  }

  async remove(name: string): Promise<void> {
    await unlessRefused([404], this.#requests.send({ method: 'DELETE', key: this.#prefix + name }));
  }

  async #put(request: Omit<S3Request, 'method'>): Promise<string> {
    const { tag } = await this.#requests.send({ ...request, method: 'PUT' });
    if (tag === undefined) throw this.#requests.notABucket();
    return tag;
  }
}

function conditionOf(
  expected: string | undefined,
  dialect: Dialect,
): NonNullable<S3Request['condition']> {
  if (expected === undefined) return { IfNoneMatch: '*' };
  return { IfMatch: dialect === 'quoted' ? expected : expected.replaceAll(/^W\/|"/g, '') };
}

/**
 * Awaits a request, and returns undefined if the store responds with one of `statuses`. A
 * `NotImplemented` error (an unsupported header) is treated as status 501.
 */
async function unlessRefused<T>(
  statuses: readonly number[],
  request: Promise<T>,
): Promise<T | undefined> {
  try {
    return await request;
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    if (statuses.includes(error.reason === 'NotImplemented' ? 501 : error.status)) return undefined;
    throw error;
  }
}
