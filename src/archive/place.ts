import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { UsageError } from '../base/errors.ts';
import { textOfFile } from '../base/text-file.ts';
import type { Environment } from './aws-credentials.ts';
import { DirectoryStore } from './directory-store.ts';
import type { ObjectStore } from './object-store.ts';
import type { ArchiveKey } from './packing.ts';
import type { Patience } from './s3-requests.ts';

/** Where an archive lies, and how to get there. */
export interface ArchivePlace {
  /** A directory, or s3://BUCKET/PATH. */
  readonly to: string;
  /** Undefined: the archive is not encrypted. */
  readonly keyFile: string | undefined;
  /** The URL of the S3 server. Undefined: that of Amazon. */
  readonly endpoint: string | undefined;
  readonly region: string | undefined;
  /** Variables of the process, which may name the credentials for S3. */
  readonly environment: Environment;
  /** Undefined: a request to a busy store fails after a moment. */
  readonly patience?: Patience | undefined;
}

/** Opens the place of archives. */
export async function openPlace(place: ArchivePlace): Promise<ObjectStore> {
  const [, name, path = ''] = /^s3:\/\/([^/]+)\/?(.*?)[/]*$/.exec(place.to) ?? [];
  if (name === undefined) return new DirectoryStore(resolve(place.to));
  // Loaded only when it is needed, because it takes time and memory.
  const { findCredentials, readProfile } = await import('./aws-credentials.ts');
  const { S3Requests } = await import('./s3-requests.ts');
  const { S3Store } = await import('./s3-store.ts');
  const { S3Transport } = await import('./s3-transport.ts');
  const { environment } = place;
  const { AWS_CA_BUNDLE, AWS_DEFAULT_REGION, AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3, AWS_REGION } =
    environment;
  const profile = await readProfile(environment);
  const endpoint =
    place.endpoint || AWS_ENDPOINT_URL_S3 || AWS_ENDPOINT_URL || profile?.endpoint_url || undefined;
  if (endpoint !== undefined && !(/^https?:\/\//i.test(endpoint) && URL.canParse(endpoint))) {
    throw new UsageError(`the endpoint of S3 must be like https://s3.example.org, not ${endpoint}`);
  }
  const region = place.region || AWS_REGION || AWS_DEFAULT_REGION || profile?.region || 'us-east-1';
  const transport = new S3Transport(AWS_CA_BUNDLE || profile?.ca_bundle);
  const requests = new S3Requests(
    { name, endpoint, region },
    () => findCredentials(environment, region, transport),
    transport,
    place.patience,
  );
  return new S3Store(requests, path);
}

/** @throws UsageError when the file is missing, or holds no key */
export function readKey(file: string | undefined): ArchiveKey {
  if (file === undefined) return undefined;
  let text: string;
  try {
    text = textOfFile(readFileSync(file)).trim();
  } catch (error) {
    throw new UsageError(`the key of the archive cannot be read: ${(error as Error).message}`);
  }
  if (/^[0-9a-fA-F]{64}$/.test(text)) return Buffer.from(text, 'hex');
  throw new UsageError(
    `${file} must hold 64 hexadecimal digits: \`openssl rand -hex 32\` makes a key`,
  );
}
