import { UsageError } from '../../base/errors.ts';
import { withoutSecrets } from '../../base/secrets.ts';
import { isToken, type JoinToken, parseToken } from '../../security/certificates/token.ts';
import { type FileSetting, readConfigFile } from './config-file.ts';
import { readPath } from './home-path.ts';
import { divideMemory, type MemoryBudget, smallestMemoryLimit } from './memory-budget.ts';
import {
  flagOf,
  type SettingName,
  type Settings,
  settingNames,
  settingOf,
  variableOf,
} from './options.ts';
import type { Reading } from './setting-kinds.ts';
import { defaultTlsDir, hasCertificate, problemOfTls } from './tls-files.ts';

/**
 * Where the value of a setting comes from. It matters when the data directory says something else: then a default value is
 * ignored, and any other value is an error.
 */
export type Origin = 'flag' | 'variable' | 'file' | 'default';

/** The value of every setting. The values are checked, and the object is frozen. */
export interface Config extends Settings {
  readonly origins: { readonly [Name in SettingName]: Origin };
  /** The token in --join. `join` has its address instead. */
  readonly joinToken: JoinToken | undefined;
  /** The memory limit of the cgroup. Only a server that has the process to itself looks for one. */
  readonly cgroupMemory?: number | undefined;
  /** Sentences about values that may not be the ones that were meant. */
  readonly warnings: readonly string[];
}

/** The settings that were given on the command line, as text. */
export type FlagTexts = { readonly [Name in SettingName]?: string };

interface Given {
  readonly text: string;
  readonly origin: Origin;
  /** The name that the operator has written, for messages: `--id`, `DQLITED_ID`, `id in cluster.yaml`. */
  readonly spelling: string;
}

/**
 * Collects the settings. A flag takes precedence over a variable of the environment, a variable over the file, the file over
 * the default. Unknown variables are ignored, because orchestrators set names like `DQLITED_PORT` on their own.
 * @throws UsageError that lists all mistakes
 */
export function loadConfig(
  flags: FlagTexts,
  environment: { readonly [variable: string]: string | undefined },
): Config {
  const problems: string[] = [];
  const warnings: string[] = [];
  const path = flags.config ?? environment[variableOf('config')];
  const file = path ? readConfigFile(readPath(path).value, { problems, warnings }) : undefined;
  const values: Record<string, unknown> = {};
  const origins: Record<string, Origin> = {};
  for (const name of settingNames) {
    const { kind, fallback } = settingOf(name);
    const given =
      fromFlag(name, flags) ??
      fromVariable(name, environment) ??
      fromFile(file?.get(name)) ??
      fromVariableOfC(name, environment);
    const reading: Reading<unknown> =
      given === undefined ? { value: fallback } : kind.read(given.text);
    origins[name] = given?.origin ?? 'default';
    if ('value' in reading) values[name] = reading.value;
    else problems.push(`${given?.spelling} must be ${reading.expected}, not "${given?.text}"`);
    if ('warning' in reading) warnings.push(`${given?.spelling} ${reading.warning}`);
  }
  if (problems.length === 0) {
    deriveSettings(values as unknown as DerivedSettings, problems);
    fitIntoMemoryLimit(values, origins, problems);
    checkTogether(values as unknown as Settings, problems);
  }
  if (problems.length > 0) throw new UsageError(withoutSecrets(listed(problems)));
  return Object.freeze({
    ...values,
    warnings,
    origins: Object.freeze(origins),
  }) as unknown as Config;
}

function fromFlag(name: SettingName, flags: FlagTexts): Given | undefined {
  const text = flags[name];
  const spelling = flagOf(name).split(' ')[0] ?? '';
  return text === undefined ? undefined : { text, origin: 'flag', spelling };
}

/** An empty variable counts as unset, because unit files and compose files cannot remove a variable. */
function fromVariable(
  name: SettingName,
  environment: { readonly [variable: string]: string | undefined },
): Given | undefined {
  const spelling = variableOf(name);
  const text = environment[spelling];
  if (text === undefined || text === '') return undefined;
  return { text, origin: 'variable', spelling };
}

function fromFile(setting: FileSetting | undefined): Given | undefined {
  return setting && { ...setting, origin: 'file' };
}

/** LIBDQLITE_TRACE switches on the trace of C servers with any value except 0. This server also accepts names of parts. */
function fromVariableOfC(
  name: SettingName,
  { LIBDQLITE_TRACE: text }: { readonly [variable: string]: string | undefined },
): Given | undefined {
  if (name !== 'trace' || text === undefined || text === '') return undefined;
  const reading = settingOf(name).kind.read(text);
  const known = text === '0' || ('value' in reading && String(reading.value) !== '');
  return { text: known ? text : '1', origin: 'variable', spelling: 'LIBDQLITE_TRACE' };
}

/** The settings that `deriveSettings` changes. */
interface DerivedSettings {
  readonly dataDir: string;
  readonly cluster?: readonly string[] | undefined;
  join?: readonly string[] | undefined;
  joinToken?: JoinToken | undefined;
  tlsDir?: string | undefined;
  readonly tlsCert?: string | undefined;
}

/** Takes a token in --join apart, and finds the certificates that lie beside the data directory. */
function deriveSettings(settings: DerivedSettings, problems: string[]): void {
  const token = settings.join?.find(isToken);
  if (token !== undefined) {
    settings.joinToken = parseToken(token);
    // With --cluster the server knows whom to join, and uses the token only for its certificate.
    settings.join =
      settings.joinToken && !settings.cluster ? [settings.joinToken.address] : undefined;
    // The token is not shown: most of its secret may be right.
    const advice = 'copy the whole line that `dqlited cluster invite` has printed';
    if (!settings.joinToken) problems.push(`a part of the token in --join is wrong: ${advice}`);
  }
  const beside = defaultTlsDir(settings.dataDir);
  const isUsed = settings.joinToken !== undefined || hasCertificate(beside);
  if (isUsed && settings.tlsCert === undefined) settings.tlsDir ??= beside;
}

/** Lowers the defaults that would not fit into --memory-limit. What the operator has set stays. */
function fitIntoMemoryLimit(
  values: Record<string, unknown>,
  origins: Readonly<Record<string, Origin>>,
  problems: string[],
): void {
  const { memory, memoryLimit } = values as unknown as Settings;
  if (memoryLimit === undefined) return;
  const smallest = smallestMemoryLimit(memory);
  if (memoryLimit < smallest) {
    const { print } = settingOf('memoryLimit').kind;
    const isForCache = smallest > smallestMemoryLimit(undefined);
    const beside = isForCache ? ` for --memory ${print(memory)}` : '';
    problems.push(
      `--memory-limit ${print(memoryLimit)} is too small${beside}: the smallest limit that works is ${print(smallest)}`,
    );
  }
  for (const [name, most] of Object.entries(divideMemory(memoryLimit, memory).clients)) {
    if (origins[name] === 'default') values[name] = Math.min(Number(values[name]), most);
  }
}

/** Checks the rules that involve several settings. */
function checkTogether(settings: Settings, problems: string[]): void {
  if (settings.snapshotTrailing < settings.snapshotThreshold) {
    problems.push(
      `--snapshot-trailing (${settings.snapshotTrailing}) must be at least --snapshot-threshold (${settings.snapshotThreshold})`,
    );
  }
  if (settings.voters % 2 === 0) {
    problems.push(
      `--voters must be odd, not ${settings.voters}: one voter less survives as many failures`,
    );
  }
  const incomplete = settings.cluster?.find((one) => !/^@|:\d+$/.test(one));
  if (incomplete !== undefined) {
    problems.push(`--cluster ${incomplete} has no port: write ${incomplete}:9001`);
  }
  if (settings.cluster !== undefined && settings.join !== undefined) {
    problems.push('--join is not needed with --cluster: leave it out');
  }
  const tlsProblem = problemOfTls(settings);
  if (tlsProblem !== undefined) problems.push(tlsProblem);
  if ((settings.httpTlsCert === undefined) !== (settings.httpTlsKey === undefined)) {
    problems.push('give --http-tls-cert and --http-tls-key together');
  } else if (settings.httpTlsCert !== undefined && settings.http === undefined) {
    problems.push('--http-tls-cert is for the address of --http: add one, like --http 0.0.0.0:443');
  }
  if (
    settings.trustedProxy !== undefined &&
    (settings.access ?? settings.jwtKeyFile) === undefined
  ) {
    problems.push(
      '--trusted-proxy needs --access or --jwt-key-file: the clients of a proxy must log in',
    );
  }
  if (settings.jwtAudience !== undefined && settings.jwtKeyFile === undefined) {
    problems.push('--jwt-audience is for signed tokens: add --jwt-key-file');
  }
  if (settings.join?.includes(settings.address)) {
    problems.push(
      `--join names this server's own address ${settings.address}: name another server`,
    );
  }
}

function listed(problems: readonly string[]): string {
  if (problems.length === 1) return problems[0] ?? '';
  return `${problems.length} settings need attention:\n${problems.map((line) => `  ${line}`).join('\n')}`;
}

/** Whether the election timeout adapts, with `electionTimeoutMs` as its upper bound. */
export function hasQuickFailover({ origins }: Config): boolean {
  return origins.networkLatency === 'default';
}

/** The election timeout. It is 15 times the network latency, as in C dqlite. */
export function electionTimeoutMs({ networkLatency }: Config): number {
  return 15 * networkLatency;
}

/** How the server divides --memory-limit, or else the limit of its cgroup. Undefined if it has neither. */
export function memoryBudget({
  cgroupMemory,
  memory,
  memoryLimit,
}: Config): MemoryBudget | undefined {
  const limitBytes = memoryLimit ?? cgroupMemory;
  return limitBytes === undefined ? undefined : divideMemory(limitBytes, memory);
}

/**
 * The resident memory near which the server refuses work. An embedded server has no such limit,
 * because the memory of its process also belongs to the application.
 */
export function enforcedMemoryLimit(server: {
  readonly config: Config;
  readonly isEmbedded?: boolean | undefined;
}): number | undefined {
  return server.isEmbedded === true ? undefined : server.config.memoryLimit;
}
