import { resolve } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import type { Environment } from '../store/aws-credentials.ts';
import { DirectoryStore } from '../store/directory-store.ts';
import type { ObjectStore } from '../store/object-store.ts';
import type { BusyRetry } from '../store/s3-requests.ts';

/** The location of an archive and the settings needed to access it. */
export interface ArchiveLocation {
  /** A directory, or s3://BUCKET/PATH. */
  readonly to: string;
  /** The file with the encryption keys, or undefined for an unencrypted archive. */
  readonly keyFile: string | undefined;
  /** Called if there is a key file, but an object turns out not to be encrypted. */
  readonly onPlaintext?: () => void;
  /** The URL of the S3 endpoint, or undefined for Amazon S3. */
  readonly endpoint: string | undefined;
  readonly region: string | undefined;
  /** The environment variables, which may supply the S3 credentials. */
  readonly environment: Environment;
  /** How to retry requests when the store is busy. If undefined, they are retried only briefly. */
  readonly busyRetry?: BusyRetry | undefined;
}

/** Opens the object store at a location. */
export async function openLocation(location: ArchiveLocation): Promise<ObjectStore> {
  const [, name, path = ''] = /^s3:\/\/([^/]+)\/?(.*?)[/]*$/.exec(location.to) ?? [];
  if (name === undefined) return new DirectoryStore(resolve(location.to));
  // Load the S3 code lazily, because it costs startup time and memory.
  const { findCredentials, readProfile } = await import('../store/aws-credentials.ts');
  const { S3Requests } = await import('../store/s3-requests.ts');
  const { S3Store } = await import('../store/s3-store.ts');
  const { S3Transport } = await import('../store/s3-transport.ts');
  const { environment } = location;
  const { AWS_CA_BUNDLE, AWS_DEFAULT_REGION, AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3, AWS_REGION } =
    environment;
  const profile = await readProfile(environment);
  const endpoint =
    location.endpoint ||
    AWS_ENDPOINT_URL_S3 ||
    AWS_ENDPOINT_URL ||
    profile?.endpoint_url ||
    undefined;
  if (endpoint !== undefined && !(/^https?:\/\//i.test(endpoint) && URL.canParse(endpoint))) {
    throw new UsageError(`the S3 endpoint must look like https://s3.example.org, not ${endpoint}`);
  }
  const region =
    location.region || AWS_REGION || AWS_DEFAULT_REGION || profile?.region || 'us-east-1';
  const transport = new S3Transport(AWS_CA_BUNDLE || profile?.ca_bundle);
  const requests = new S3Requests(
    { name, endpoint, region },
    () => findCredentials(environment, region, transport),
    transport,
    location.busyRetry,
  );
  return new S3Store(requests, path);
}
