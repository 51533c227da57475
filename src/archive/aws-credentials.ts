import { readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { Failure, UsageError } from '../base/errors.ts';
import { textOfFile } from '../base/text-file.ts';

/** Variables of the process. */
export type Environment = Readonly<Record<string, string | undefined>>;

/** What signs the requests to S3. */
export interface AwsCredentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken: string | undefined;
  /** Undefined: they do not expire. */
  readonly expiresMs: number | undefined;
}

/** The answer of the services that hand out credentials. */
interface HandedOut {
  readonly AccessKeyId: string;
  readonly SecretAccessKey: string;
  readonly Token?: string;
  readonly SessionToken?: string;
  readonly Expiration?: string | number;
}

/** Such a service is on the same machine or in the same data centre. */
const answerMs = 5000;
const machineService = 'http://169.254.169.254/latest';
const containerService = 'http://169.254.170.2';

/**
 * Finds credentials where the SDK of AWS looks for them, in the same order: variables, the files in ~/.aws, a token of Kubernetes, the
 * service for containers, the service for machines. The file `aws` among the credentials of systemd comes before the files in ~/.aws, and
 * has their format.
 *
 * @throws UsageError when there are none
 */
export async function findCredentials(
  environment: Environment,
  region: string,
): Promise<AwsCredentials> {
  const found =
    ofKeys(
      environment.AWS_ACCESS_KEY_ID,
      environment.AWS_SECRET_ACCESS_KEY,
      environment.AWS_SESSION_TOKEN,
    ) ??
    (await fromFiles(environment)) ??
    (await fromWebIdentity(environment, region)) ??
    (await fromContainer(environment)) ??
    (await fromMachine(environment));
  if (found !== undefined) return found;
  throw new UsageError(
    'there are no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write them into ~/.aws/credentials',
  );
}

/** The region in the variables or the files of AWS. */
export async function findRegion(environment: Environment): Promise<string | undefined> {
  const { AWS_DEFAULT_REGION, AWS_REGION } = environment;
  return (
    AWS_REGION ||
    AWS_DEFAULT_REGION ||
    (await profileIn(configFile(environment), environment))?.region
  );
}

function ofKeys(id?: string, secret?: string, token?: string): AwsCredentials | undefined {
  if (!id || !secret) return undefined;
  return {
    accessKeyId: id,
    secretAccessKey: secret,
    sessionToken: token || undefined,
    expiresMs: undefined,
  };
}

async function fromFiles(environment: Environment): Promise<AwsCredentials | undefined> {
  const { AWS_SHARED_CREDENTIALS_FILE, CREDENTIALS_DIRECTORY } = environment;
  const files = [
    ...(CREDENTIALS_DIRECTORY ? [join(CREDENTIALS_DIRECTORY, 'aws')] : []),
    AWS_SHARED_CREDENTIALS_FILE || join(homedir(), '.aws/credentials'),
    configFile(environment),
  ];
  for (const file of files) {
    const profile = await profileIn(file, environment);
    const found = ofKeys(
      profile?.aws_access_key_id,
      profile?.aws_secret_access_key,
      profile?.aws_session_token,
    );
    if (found !== undefined) return found;
  }
  return undefined;
}

function configFile({ AWS_CONFIG_FILE }: Environment): string {
  return AWS_CONFIG_FILE || join(homedir(), '.aws/config');
}

/** The lines `name = value` below `[default]`, or below the profile that AWS_PROFILE names. Undefined: there is no such file. */
async function profileIn(
  file: string,
  { AWS_PROFILE }: Environment,
): Promise<Record<string, string> | undefined> {
  const text = await readFile(file)
    .then(textOfFile)
    .catch(() => undefined);
  if (text === undefined) return undefined;
  const wanted = AWS_PROFILE || 'default';
  const found: Record<string, string> = {};
  let profile = '';
  for (const line of text.split('\n')) {
    profile = /^\s*\[(?:profile\s+)?(.*?)\s*\]/.exec(line)?.[1] ?? profile;
    const [, name = '', value = ''] = /^\s*(\w+)\s*=\s*(.*?)\s*$/.exec(line) ?? [];
    if (profile === wanted && name !== '') found[name] = value;
  }
  return found;
}

async function fromWebIdentity(
  { AWS_ROLE_ARN, AWS_ROLE_SESSION_NAME, AWS_WEB_IDENTITY_TOKEN_FILE }: Environment,
  region: string,
): Promise<AwsCredentials | undefined> {
  if (!AWS_ROLE_ARN || !AWS_WEB_IDENTITY_TOKEN_FILE) return undefined;
  const query = new URLSearchParams({
    Action: 'AssumeRoleWithWebIdentity',
    Version: '2011-06-15',
    RoleArn: AWS_ROLE_ARN,
    RoleSessionName: AWS_ROLE_SESSION_NAME || 'dqlited',
    WebIdentityToken: (await readFile(AWS_WEB_IDENTITY_TOKEN_FILE, 'utf8')).trim(),
  });
  const answer = await ask(`https://sts.${region}.amazonaws.com/?${query}`, {
    headers: { accept: 'application/json' },
  });
  const body = (await answer.json()) as {
    AssumeRoleWithWebIdentityResponse: {
      AssumeRoleWithWebIdentityResult: { Credentials: HandedOut };
    };
  };
  return credentialsOf(
    body.AssumeRoleWithWebIdentityResponse.AssumeRoleWithWebIdentityResult.Credentials,
  );
}

async function fromContainer(environment: Environment): Promise<AwsCredentials | undefined> {
  const relative = environment.AWS_CONTAINER_CREDENTIALS_RELATIVE_URI;
  const url =
    environment.AWS_CONTAINER_CREDENTIALS_FULL_URI ||
    (relative && `${containerService}${relative}`);
  if (!url) return undefined;
  const tokenFile = environment.AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE;
  const token = tokenFile
    ? (await readFile(tokenFile, 'utf8')).trim()
    : environment.AWS_CONTAINER_AUTHORIZATION_TOKEN;
  const answer = await ask(url, token ? { headers: { authorization: token } } : {});
  return credentialsOf((await answer.json()) as HandedOut);
}

/** Undefined: this machine has no such service, or it knows no credentials. */
async function fromMachine(environment: Environment): Promise<AwsCredentials | undefined> {
  if (environment.AWS_EC2_METADATA_DISABLED === 'true') return undefined;
  try {
    const granted = await ask(`${machineService}/api/token`, {
      method: 'PUT',
      headers: { 'x-aws-ec2-metadata-token-ttl-seconds': '300' },
    });
    const headers = { 'x-aws-ec2-metadata-token': await granted.text() };
    const roles = `${machineService}/meta-data/iam/security-credentials/`;
    const [role = ''] = (await (await ask(roles, { headers })).text()).split('\n');
    return credentialsOf((await (await ask(roles + role, { headers })).json()) as HandedOut);
  } catch {
    return undefined;
  }
}

async function ask(url: string, options: RequestInit): Promise<Response> {
  const { host } = new URL(url);
  let answer: Response;
  try {
    answer = await fetch(url, { ...options, signal: AbortSignal.timeout(answerMs) });
  } catch {
    throw new Failure(`${host}, which hands out the credentials for S3, does not answer`);
  }
  if (answer.ok) return answer;
  throw new Failure(`${host} hands out no credentials for S3: it answers ${answer.status}`);
}

function credentialsOf(found: HandedOut): AwsCredentials {
  const { AccessKeyId, Expiration, SecretAccessKey, SessionToken, Token } = found;
  // One service writes seconds, the others write a date.
  const expiresMs =
    typeof Expiration === 'number' ? Expiration * 1000 : Expiration && Date.parse(Expiration);
  return {
    accessKeyId: AccessKeyId,
    secretAccessKey: SecretAccessKey,
    sessionToken: Token ?? SessionToken,
    expiresMs: expiresMs || undefined,
  };
}
