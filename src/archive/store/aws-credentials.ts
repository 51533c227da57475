import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { Failure, UsageError } from '../../base/errors.ts';
import { loadAmazon } from './load-amazon.ts';
import type { S3Transport } from './s3-transport.ts';

/** The environment variables of the process. */
export type Environment = Readonly<Record<string, string | undefined>>;

/** The credentials that sign S3 requests. */
export interface AwsCredentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
  readonly expiration?: Date;
}

/** The settings of a profile in the AWS configuration files. */
export type Profile = Readonly<Record<string, string | undefined>>;

/** A profile that has any of these settings defines a credential source. */
const credentialSettings =
  /^(aws_access_key_id|role_arn|credential_(process|source)|web_identity_token_file|sso_|login_session)/;

/**
 * Looks up credentials in the same order as the AWS tools: environment variables, the profile, a
 * Kubernetes web identity token, the container credentials endpoint, and the instance metadata
 * service. Only the first configured source is tried, because falling back after a failure could
 * write the archive under the wrong identity.
 *
 * @throws UsageError if there are no credentials, or Failure if their source fails
 */
export async function findCredentials(
  environment: Environment,
  region: string,
  transport: S3Transport,
): Promise<AwsCredentials> {
  const { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN } = environment;
  if (AWS_ACCESS_KEY_ID && AWS_SECRET_ACCESS_KEY) {
    return {
      accessKeyId: AWS_ACCESS_KEY_ID,
      secretAccessKey: AWS_SECRET_ACCESS_KEY,
      ...(AWS_SESSION_TOKEN && { sessionToken: AWS_SESSION_TOKEN }),
    };
  }
  if (AWS_ACCESS_KEY_ID || AWS_SECRET_ACCESS_KEY) {
    throw new UsageError('set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither');
  }
  const { fromHttp, fromIni, fromInstanceMetadata, fromTokenFile } = await loadAmazon();
  const files = filesOf(environment);
  const profile = await readProfile(environment);
  if (profile === undefined && files.profile !== 'default') {
    throw new UsageError(
      `the AWS configuration files have no profile ${files.profile}: check AWS_PROFILE`,
    );
  }
  const clientConfig = { requestHandler: transport };
  const caller = { callerClientConfig: { region: async () => region } };
  if (Object.keys(profile ?? {}).some((setting) => credentialSettings.test(setting))) {
    return ask(`the profile ${files.profile}`, () => fromIni({ ...files, clientConfig })(caller));
  }
  if (environment.AWS_WEB_IDENTITY_TOKEN_FILE) {
    const roleSessionName = environment.AWS_ROLE_SESSION_NAME || 'dqlited';
    const roleArn = environment.AWS_ROLE_ARN ?? '';
    return ask('AWS_WEB_IDENTITY_TOKEN_FILE', () =>
      fromTokenFile({ clientConfig, roleArn, roleSessionName })(caller),
    );
  }
  if (
    environment.AWS_CONTAINER_CREDENTIALS_FULL_URI ||
    environment.AWS_CONTAINER_CREDENTIALS_RELATIVE_URI
  ) {
    const provider = fromHttp({
      awsContainerAuthorizationToken: environment.AWS_CONTAINER_AUTHORIZATION_TOKEN ?? '',
      awsContainerAuthorizationTokenFile: environment.AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE ?? '',
    });
    return ask('the container credentials service', provider);
  }
  const isDisabled = environment.AWS_EC2_METADATA_DISABLED?.toLowerCase() === 'true';
  const found = isDisabled ? undefined : await fromInstanceMetadata()().catch(() => undefined);
  if (found !== undefined) return found;
  throw new UsageError(
    'there are no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write them into ~/.aws/credentials',
  );
}

/**
 * Reads the profile named by AWS_PROFILE, or the default profile. Returns undefined if it does not
 * exist.
 */
export async function readProfile(environment: Environment): Promise<Profile | undefined> {
  const { parseKnownFiles } = await loadAmazon();
  const files = filesOf(environment);
  return (await parseKnownFiles(files))[files.profile];
}

/**
 * Locates the AWS configuration files. A systemd credential named `aws` replaces
 * ~/.aws/credentials.
 */
function filesOf(environment: Environment) {
  const { AWS_CONFIG_FILE, AWS_PROFILE, AWS_SHARED_CREDENTIALS_FILE, CREDENTIALS_DIRECTORY } =
    environment;
  const ofSystemd = CREDENTIALS_DIRECTORY && join(CREDENTIALS_DIRECTORY, 'aws');
  const filepath = ofSystemd && existsSync(ofSystemd) ? ofSystemd : AWS_SHARED_CREDENTIALS_FILE;
  return {
    profile: AWS_PROFILE || 'default',
    // Pick up rotated keys without a restart.
    ignoreCache: true,
    ...(filepath && { filepath }),
    ...(AWS_CONFIG_FILE && { configFilepath: AWS_CONFIG_FILE }),
  };
}

async function ask(source: string, find: () => Promise<AwsCredentials>): Promise<AwsCredentials> {
  try {
    return await find();
  } catch (error) {
    const why = (error as Error).message.trim().replaceAll(/\s*\n\s*/g, ' ');
    throw new Failure(`${source} returned no credentials for S3: ${why}`);
  }
}
