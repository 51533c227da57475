import { createHash } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import type { S3Client } from '@aws-sdk/client-s3';
import { Failure, UsageError } from '../../base/errors.ts';
import type { AwsCredentials } from './aws-credentials.ts';
import { type Amazon, loadAmazon } from './load-amazon.ts';
import { S3Transport } from './s3-transport.ts';

/**
 * The maximum credential lifetime (ten minutes) that is reported to the AWS SDK. The SDK refreshes
 * credentials five minutes before they expire, so it reloads them, and picks up any rotated keys,
 * at least every five minutes.
 */
const credentialsLastMs = 600_000;
/**
 * The number of attempts for an interrupted download, on top of the AWS SDK's own brief retries.
 */
const downloadAttempts = 3;
const firstPauseMs = 500;
const maxPauseMs = 10_000;
/** The HTTP statuses that indicate a busy store, where a retry may succeed. */
const busyStatuses = [429, 500, 502, 503, 504];
const staleCredentials = ['ExpiredToken', 'InvalidToken', 'TokenRefreshRequired'];

/** The location of a bucket. */
export interface Bucket {
  readonly name: string;
  /** Undefined for Amazon S3. */
  readonly endpoint: string | undefined;
  readonly region: string;
}

/** How long to keep retrying while the store is busy. */
export interface BusyRetry {
  readonly forMs: number;
  /** Called with the store's error before each backoff. */
  readonly onWait: (problem: string) => void;
}

/** A request for an object. */
export interface S3Request {
  readonly method: 'GET' | 'PUT' | 'DELETE';
  readonly key: string;
  readonly body?: Buffer;
  readonly condition?: { readonly IfMatch: string } | { readonly IfNoneMatch: '*' };
}

/** A response from the store: the object's ETag and, for a GET, its contents. */
export interface S3Response {
  readonly tag: string | undefined;
  readonly body: Buffer;
}

/**
 * The position at which a listing resumes. `Marker` is for stores that support only version 1 of
 * ListObjects.
 */
export type ListPosition =
  | { readonly StartAfter?: string; readonly ContinuationToken?: string }
  | { readonly Marker: string };

/** One page of a listing. */
export interface ListPage {
  /** The full object keys, in order. Keys that stand for directories end with a slash. */
  readonly keys: readonly string[];
  /** The sizes of the objects, by key. */
  readonly sizes: ReadonlyMap<string | undefined, number | undefined>;
  readonly isTruncated: boolean;
  readonly token: string | undefined;
}

/** An error response from the store. */
export class Refusal extends Failure {
  readonly status: number;
  /** The S3 error code. */
  readonly reason: string;

  constructor(message: string, status: number, reason: string) {
    super(message);
    this.status = status;
    this.reason = reason;
  }
}

/** The fields of an AWS SDK error. */
interface ClientError extends Error {
  readonly code?: string;
  readonly Code?: string;
  readonly Region?: string;
  readonly $response?: { readonly statusCode: number; readonly headers: Record<string, string> };
}

/** Thrown when a response body is truncated or stalls. */
class BrokenDownload extends Error {}

/**
 * Sends requests to a bucket through the AWS SDK, and translates failures into readable messages.
 */
export class S3Requests {
  /** Whether the store has given an object a version id. */
  hasSeenVersion = false;
  readonly #bucket: Bucket;
  readonly #findCredentials: () => Promise<AwsCredentials>;
  readonly #transport: S3Transport;
  readonly #busyRetry: BusyRetry | undefined;
  /**
   * The region in use. It differs from the configured one if the store has redirected a request.
   */
  #region: string;
  /**
   * Reset to undefined to make the next request create a new client and look up credentials again.
   */
  #client: S3Client | undefined;

  constructor(
    bucket: Bucket,
    findCredentials: () => Promise<AwsCredentials>,
    transport = new S3Transport(),
    busyRetry?: BusyRetry,
  ) {
    this.#bucket = bucket;
    this.#region = bucket.region;
    this.#findCredentials = findCredentials;
    this.#transport = transport;
    this.#busyRetry = busyRetry;
  }

  /** @throws Refusal if the store responds with an error, or Failure if it does not respond */
  send({ body = Buffer.alloc(0), condition, key, method }: S3Request): Promise<S3Response> {
    const object = { Bucket: this.#bucket.name, Key: key };
    return this.#withRetries(async (client, amazon) => {
      if (method === 'GET') {
        const {
          Body,
          ETag,
          VersionId = 'null',
        } = await client.send(new amazon.GetObjectCommand(object));
        this.hasSeenVersion ||= VersionId !== 'null';
        const bytes = await Body?.transformToByteArray().catch(() => undefined);
        if (bytes === undefined) throw new BrokenDownload(`the download of ${key} was interrupted`);
        return { tag: ETag, body: Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length) };
      }
      if (method === 'DELETE') {
        await client.send(new amazon.DeleteObjectCommand(object));
        return { tag: undefined, body };
      }
      // Object Lock requires a checksum, and MD5 is the only one that all stores support.
      const ContentMD5 = createHash('md5').update(body).digest('base64');
      const put = new amazon.PutObjectCommand({ ...object, ...condition, Body: body, ContentMD5 });
      const { ETag, VersionId = 'null' } = await client.send(put);
      this.hasSeenVersion ||= VersionId !== 'null';
      return { tag: ETag, body };
    });
  }

  /**
   * Fetches one page of the listing of the directory `prefix`. Throws the same errors as `send`.
   */
  list(prefix: string, location: ListPosition): Promise<ListPage> {
    const input = { Bucket: this.#bucket.name, Prefix: prefix, Delimiter: '/', ...location };
    return this.#withRetries(async (client, amazon) => {
      const page =
        'Marker' in location
          ? await client.send(new amazon.ListObjectsCommand(input))
          : await client.send(new amazon.ListObjectsV2Command(input));
      const { CommonPrefixes = [], Contents = [], IsTruncated, Name } = page;
      const keys = [
        ...Contents.flatMap(({ Key }) => Key ?? []),
        ...CommonPrefixes.flatMap(({ Prefix }) => Prefix ?? []),
      ].sort();
      if (IsTruncated === undefined && Name === undefined && keys.length === 0) {
        throw this.notABucket();
      }
      const token = 'NextContinuationToken' in page ? page.NextContinuationToken : undefined;
      const sizes = new Map(Contents.map(({ Key, Size }) => [Key, Size]));
      return { keys, sizes, isTruncated: IsTruncated === true, token: token || undefined };
    });
  }

  /** Returns the error for a "200 OK" response that did not come from an S3 server. */
  notABucket(): Failure {
    return new Failure(
      `${this.#where()} responds like a web server, not like an S3 service: check --backup-endpoint`,
    );
  }

  async #withRetries<T>(request: (client: S3Client, amazon: Amazon) => Promise<T>): Promise<T> {
    const amazon = await loadAmazon();
    const done = { redirect: false, renewal: false, downloads: 0, waitedMs: 0 };
    for (;;) {
      this.#client ??= this.#createClient(amazon);
      const region = this.#region;
      try {
        return await request(this.#client, amazon);
      } catch (caught) {
        const error = caught as ClientError;
        const status = error.$response?.statusCode ?? 0;
        const named = error.$response?.headers['x-amz-bucket-region'] ?? error.Region ?? region;
        const isStale = staleCredentials.includes(error.name);
        if (isStale || status === 403) this.#client = undefined;
        if ([301, 307, 400].includes(status) && named !== region && !done.redirect) {
          done.redirect = true;
          this.#region = named;
          this.#client = undefined;
        } else if (isStale && !done.renewal) {
          done.renewal = true;
        } else if (error instanceof BrokenDownload) {
          if (++done.downloads >= downloadAttempts) throw this.#explain(error);
        } else if (busyStatuses.includes(status) && done.waitedMs < (this.#busyRetry?.forMs ?? 0)) {
          const pauseMs = Math.min(maxPauseMs, Math.max(firstPauseMs, done.waitedMs));
          this.#busyRetry?.onWait(this.#explain(error).message);
          done.waitedMs += pauseMs;
          await setTimeout(pauseMs);
        } else throw this.#explain(error);
      }
    }
  }

  #createClient({ S3Client }: Amazon): S3Client {
    const { endpoint } = this.#bucket;
    return new S3Client({
      region: this.#region,
      ...(endpoint !== undefined && { endpoint, forcePathStyle: true }),
      credentials: async () => {
        const found = await this.#findCredentials();
        const lastMs = found.expiration?.getTime() ?? Number.POSITIVE_INFINITY;
        return { ...found, expiration: new Date(Math.min(lastMs, Date.now() + credentialsLastMs)) };
      },
      requestHandler: this.#transport,
      // Set the mode explicitly, because a profile could select `auto`, which makes the SDK query
      // the instance metadata service.
      defaultsMode: 'standard',
      // Many stores support neither the newer checksums nor `Expect: 100-continue`.
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
      expectContinueHeader: false,
    });
  }

  #explain(error: ClientError): Error {
    if (error instanceof Failure || error instanceof UsageError) return error;
    const { name } = this.#bucket;
    const status = error.$response?.statusCode;
    if (status === undefined) {
      const why =
        error.code ?? (error.name === 'TimeoutError' ? 'it is not responding' : undefined);
      const hint = /CERT|VERIFY/.test(why ?? '') ? '; AWS_CA_BUNDLE names a file with its CA' : '';
      return new Failure(
        `the bucket ${name} at ${this.#where()} cannot be reached: ${why ?? error.message}${hint}`,
      );
    }
    if (status < 300) return this.notABucket();
    const reason = error.Code ?? '';
    if (reason === 'NoSuchBucket') {
      return new Failure(`there is no bucket ${name} at ${this.#where()}: create it`);
    }
    const detail = reason === '' ? '' : ` ${reason} ${error.message.replace(/^UnknownError$/, '')}`;
    const message = `the bucket ${name} rejected a request: ${status}${detail}`.trim();
    return new Refusal(message, status, reason);
  }

  #where(): string {
    return this.#bucket.endpoint ?? `Amazon (${this.#region})`;
  }
}
