import { createHash } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import type { S3Client } from '@aws-sdk/client-s3';
import { Failure, UsageError } from '../base/errors.ts';
import type { AwsCredentials } from './aws-credentials.ts';
import { type Amazon, loadAmazon } from './load-amazon.ts';
import { S3Transport } from './s3-transport.ts';

/** Amazon's client looks up credentials again five minutes before they expire. So new keys are found after five minutes. */
const credentialsLastMs = 600_000;
/** Amazon's client repeats a request for a moment. A download that breaks off is begun again this often. */
const downloadAttempts = 3;
const firstPauseMs = 500;
const longestPauseMs = 10_000;
/** With these a store says that it is busy, and that a later request may succeed. */
const busyStatuses = [429, 500, 502, 503, 504];
const staleCredentials = ['ExpiredToken', 'InvalidToken', 'TokenRefreshRequired'];

/** Where a bucket is. */
export interface Bucket {
  readonly name: string;
  /** Undefined: it is at Amazon. */
  readonly endpoint: string | undefined;
  readonly region: string;
}

/** How long a request waits for a busy store. */
export interface Patience {
  readonly forMs: number;
  /** Called before each pause, with the answer of the store. */
  readonly onWait: (problem: string) => void;
}

/** A request for an object. */
export interface S3Request {
  readonly method: 'GET' | 'PUT' | 'DELETE';
  readonly key: string;
  readonly body?: Buffer;
  readonly condition?: { readonly IfMatch: string } | { readonly IfNoneMatch: '*' };
}

/** The ETag of an object, and its content if it was read. */
export interface S3Answer {
  readonly tag: string | undefined;
  readonly body: Buffer;
}

/** Where a list goes on. `Marker` is for servers that know only the first version of lists. */
export type ListPlace =
  | { readonly StartAfter?: string; readonly ContinuationToken?: string }
  | { readonly Marker: string };

/** A page of a list. */
export interface ListPage {
  /** Whole keys, in their order. Those of folders end with a slash. */
  readonly keys: readonly string[];
  readonly isTruncated: boolean;
  readonly token: string | undefined;
}

/** The store has answered with an error. */
export class Refusal extends Failure {
  readonly status: number;
  /** S3's name of the error. */
  readonly reason: string;

  constructor(message: string, status: number, reason: string) {
    super(message);
    this.status = status;
    this.reason = reason;
  }
}

/** The fields of an error of Amazon's client. */
interface ClientError extends Error {
  readonly code?: string;
  readonly Code?: string;
  readonly Region?: string;
  readonly $response?: { readonly statusCode: number; readonly headers: Record<string, string> };
}

/** The body of an answer has ended early, or has stalled. */
class BrokenDownload extends Error {}

/** Sends requests to a bucket with Amazon's client, and says in plain words why one fails. */
export class S3Requests {
  readonly #bucket: Bucket;
  readonly #findCredentials: () => Promise<AwsCredentials>;
  readonly #transport: S3Transport;
  readonly #patience: Patience | undefined;
  /** The store may name another one than the user has. */
  #region: string;
  /** Undefined: the next request makes a new one, which looks for credentials. */
  #client: S3Client | undefined;

  constructor(
    bucket: Bucket,
    findCredentials: () => Promise<AwsCredentials>,
    transport = new S3Transport(),
    patience?: Patience,
  ) {
    this.#bucket = bucket;
    this.#region = bucket.region;
    this.#findCredentials = findCredentials;
    this.#transport = transport;
    this.#patience = patience;
  }

  /** @throws Refusal when the store answers with an error, Failure when it does not answer */
  send({ body = Buffer.alloc(0), condition, key, method }: S3Request): Promise<S3Answer> {
    const object = { Bucket: this.#bucket.name, Key: key };
    return this.#repeated(async (client, amazon) => {
      if (method === 'GET') {
        const { Body, ETag } = await client.send(new amazon.GetObjectCommand(object));
        const bytes = await Body?.transformToByteArray().catch(() => undefined);
        if (bytes === undefined) throw new BrokenDownload(`the download of ${key} breaks off`);
        return { tag: ETag, body: Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length) };
      }
      if (method === 'DELETE') {
        await client.send(new amazon.DeleteObjectCommand(object));
        return { tag: undefined, body };
      }
      // Object Lock needs a checksum, and this is the only one that all stores know.
      const ContentMD5 = createHash('md5').update(body).digest('base64');
      const put = new amazon.PutObjectCommand({ ...object, ...condition, Body: body, ContentMD5 });
      return { tag: (await client.send(put)).ETag, body };
    });
  }

  /** A page of the names in a folder. Throws like `send`. */
  list(prefix: string, place: ListPlace): Promise<ListPage> {
    const input = { Bucket: this.#bucket.name, Prefix: prefix, Delimiter: '/', ...place };
    return this.#repeated(async (client, amazon) => {
      const page =
        'Marker' in place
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
      return { keys, isTruncated: IsTruncated === true, token: token || undefined };
    });
  }

  /** The error for an answer that says "200 OK", and is not one of S3. */
  notABucket(): Failure {
    return new Failure(
      `${this.#where()} answers like a web server, not like a bucket: check --backup-endpoint`,
    );
  }

  async #repeated<T>(request: (client: S3Client, amazon: Amazon) => Promise<T>): Promise<T> {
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
        } else if (busyStatuses.includes(status) && done.waitedMs < (this.#patience?.forMs ?? 0)) {
          const pauseMs = Math.min(longestPauseMs, Math.max(firstPauseMs, done.waitedMs));
          this.#patience?.onWait(this.#explain(error).message);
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
      // The mode `auto` of a profile would ask the service for machines.
      defaultsMode: 'standard',
      // Many stores know neither the newer checksums nor `Expect: 100-continue`.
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
      const why = error.code ?? (error.name === 'TimeoutError' ? 'it does not answer' : undefined);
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
    const said = reason === '' ? '' : ` ${reason} ${error.message.replace(/^UnknownError$/, '')}`;
    const message = `the bucket ${name} refuses a request: ${status}${said}`.trim();
    return new Refusal(message, status, reason);
  }

  #where(): string {
    return this.#bucket.endpoint ?? `Amazon (${this.#region})`;
  }
}
