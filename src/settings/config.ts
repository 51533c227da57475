import { UsageError } from '../base/errors.ts';
import { withoutSecrets } from '../base/secrets.ts';
import { isToken, type JoinToken, parseToken } from '../security/certificates/token.ts';
import { type FileSetting, readConfigFile } from './config-file.ts';
import { readPath } from './home-path.ts';
import { divideMemory, type MemoryBudget, minMemoryLimitFor } from './memory-budget.ts';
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
 * The source of a setting's value. It matters when the value disagrees with what the data directory
 * records: a default is then ignored, whereas an explicit value is an error.
 */
export type Origin = 'flag' | 'variable' | 'file' | 'default';

/** The validated value of every setting. The object is frozen. */
export interface Config extends Settings {
  readonly origins: { readonly [Name in SettingName]: Origin };
  /**
   * The invitation token passed to --join, if any. `join` then holds the address from the token.
   */
  readonly joinToken: JoinToken | undefined;
  /**
   * The memory limit of the process's cgroup. It is not looked up for an embedded server, which
   * shares its process with the application.
   */
  readonly cgroupMemory?: number | undefined;
  /** Warnings about values that are valid but probably not what the operator meant. */
  readonly warnings: readonly string[];
}

/** The unparsed values of the command-line flags. */
export type FlagTexts = { readonly [Name in SettingName]?: string };

interface Given {
  readonly text: string;
  readonly origin: Origin;
  /**
   * The setting as the operator wrote it, for error messages: `--id`, `DQLITED_ID` or
   * `id in cluster.yaml`.
   */
  readonly spelling: string;
}

/**
 * Merges and validates the settings. Flags take precedence over environment variables, followed by
 * the configuration file and then the defaults. Unknown variables are ignored, because
 * orchestrators inject names such as `DQLITED_PORT`.
 * @param onSource called for each setting that comes from a variable or the file
 * @throws UsageError listing every invalid setting
 */
export function loadConfig(
  flags: FlagTexts,
  environment: { readonly [variable: string]: string | undefined },
  onSource?: (name: SettingName, spelling: string, value: unknown) => void,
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
    if (given && given.origin !== 'flag') onSource?.(name, given.spelling, values[name]);
    if ('warning' in reading) warnings.push(`${given?.spelling} ${reading.warning}`);
  }
  if (problems.length === 0) {
    deriveSettings(values as unknown as DerivedSettings, problems);
    fitLargestLiveResult(values, origins);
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

/**
 * Treats an empty variable as unset, because unit files and Compose files cannot remove a variable.
 */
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

/**
 * Honors LIBDQLITE_TRACE. As in C dqlite, any value but 0 enables tracing. A list of the subsystems
 * to trace is also accepted.
 */
function fromVariableOfC(
  name: SettingName,
  { LIBDQLITE_TRACE: text }: { readonly [variable: string]: string | undefined },
): Given | undefined {
  if (name !== 'trace' || text === undefined || text === '') return undefined;
  const reading = settingOf(name).kind.read(text);
  const known = text === '0' || ('value' in reading && String(reading.value) !== '');
  return { text: known ? text : '1', origin: 'variable', spelling: 'LIBDQLITE_TRACE' };
}

/** The settings that `deriveSettings` reads or modifies. */
interface DerivedSettings {
  readonly dataDir: string;
  readonly cluster?: readonly string[] | undefined;
  join?: readonly string[] | undefined;
  joinToken?: JoinToken | undefined;
  tlsDir?: string | undefined;
  readonly tlsCert?: string | undefined;
}

/** Parses an invitation token in --join, and looks for certificates next to the data directory. */
function deriveSettings(settings: DerivedSettings, problems: string[]): void {
  const token = settings.join?.find(isToken);
  if (token !== undefined) {
    settings.joinToken = parseToken(token);
    // With --cluster the server already knows its peers, and needs the token only to obtain a
    // certificate.
    settings.join =
      settings.joinToken && !settings.cluster ? [settings.joinToken.address] : undefined;
    // Do not echo the token: even a damaged one may contain most of the secret.
    const advice = 'copy the whole line that `dqlited cluster invite` has printed';
    if (!settings.joinToken)
      problems.push(`the token in --join is malformed or incomplete: ${advice}`);
  }
  const beside = defaultTlsDir(settings.dataDir);
  const isUsed = settings.joinToken !== undefined || hasCertificate(beside);
  if (isUsed && settings.tlsCert === undefined) settings.tlsDir ??= beside;
}

/**
 * Unless --max-live-memory was set explicitly, raises it to at least four times --max-message-size,
 * so that a live query can hold a result of the maximum message size.
 */
function fitLargestLiveResult(
  values: Record<string, unknown>,
  origins: Readonly<Record<string, Origin>>,
): void {
  const { maxLiveMemory, maxMessageSize } = values as unknown as Settings;
  if (origins.maxLiveMemory !== 'default') return;
  values.maxLiveMemory = Math.max(maxLiveMemory, 4 * maxMessageSize);
}

/** Lowers the defaults that would not fit within --memory-limit. Explicit values are left alone. */
function fitIntoMemoryLimit(
  values: Record<string, unknown>,
  origins: Readonly<Record<string, Origin>>,
  problems: string[],
): void {
  const { memory, memoryLimit } = values as unknown as Settings;
  if (memoryLimit === undefined) return;
  const smallest = minMemoryLimitFor(memory);
  if (memoryLimit < smallest) {
    const { print } = settingOf('memoryLimit').kind;
    const isForCache = smallest > minMemoryLimitFor(undefined);
    const beside = isForCache ? ` for --memory ${print(memory)}` : '';
    problems.push(
      `--memory-limit ${print(memoryLimit)} is too small${beside}: the smallest limit that works is ${print(smallest)}`,
    );
  }
  for (const [name, max] of Object.entries(divideMemory(memoryLimit, memory).clients)) {
    if (origins[name] === 'default') values[name] = Math.min(Number(values[name]), max);
  }
}

/** Validates the constraints that span several settings. */
function checkTogether(settings: Settings, problems: string[]): void {
  if (settings.snapshotTrailing < settings.snapshotThreshold) {
    problems.push(
      `--snapshot-trailing (${settings.snapshotTrailing}) must be at least --snapshot-threshold (${settings.snapshotThreshold})`,
    );
  }
  if (settings.voters % 2 === 0) {
    problems.push(
      `--voters must be odd, not ${settings.voters}: a cluster with one voter fewer tolerates just as many failures`,
    );
  }
  const incomplete = settings.cluster?.find((one) => !/^@|:\d+$/.test(one));
  if (incomplete !== undefined) {
    problems.push(`--cluster ${incomplete} has no port: write ${incomplete}:9001`);
  }
  if (settings.cluster !== undefined && settings.join !== undefined) {
    problems.push('--join is not needed with --cluster: omit it');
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

/**
 * Returns true if the election timeout is adaptive, which is the case unless the operator has set
 * --network-latency. `electionTimeoutMs` is then only its upper bound.
 */
export function hasQuickFailover({ origins }: Config): boolean {
  return origins.networkLatency === 'default';
}

/** Returns the election timeout, which is 15 times the network latency, as in C dqlite. */
export function electionTimeoutMs({ networkLatency }: Config): number {
  return 15 * networkLatency;
}

/**
 * Returns the budget derived from --memory-limit or, failing that, from the cgroup's limit. Returns
 * undefined if there is no limit.
 */
export function memoryBudget({
  cgroupMemory,
  memory,
  memoryLimit,
}: Config): MemoryBudget | undefined {
  const limitBytes = memoryLimit ?? cgroupMemory;
  return limitBytes === undefined ? undefined : divideMemory(limitBytes, memory);
}

/**
 * Returns the memory limit (resident set size) that this server enforces by rejecting work as it
 * approaches the limit. An embedded server enforces no limit, because it shares the memory of its
 * process with the application.
 */
export function enforcedMemoryLimit(server: {
  readonly config: Config;
  readonly isEmbedded?: boolean | undefined;
}): number | undefined {
  if (server.isEmbedded === true) return undefined;
  const { cgroupMemory = 0, memory, memoryLimit } = server.config;
  // In a smaller cgroup, a healthy server would always be near the limit, and reject everything.
  return memoryLimit ?? (cgroupMemory >= minMemoryLimitFor(memory) ? cgroupMemory : undefined);
}

/** Returns the memory within which clients take turns, or undefined if there is no memory limit. */
export function clientPacingBytes(config: Config): number | undefined {
  const budget = memoryBudget(config);
  if (budget === undefined) return undefined;
  if (config.origins.maxClientMemory !== 'default') return config.maxClientMemory;
  return Math.min(config.maxClientMemory, budget.clients.maxClientMemory);
}

/**
 * Returns the size limit of a buffered HTTP response. It is --max-message-size, but a memory limit
 * doesn't lower it, because that would make stored rows unreadable.
 */
export function maxResponseBytes({ maxMessageSize, origins }: Config): number {
  const isDefault = origins.maxMessageSize === 'default';
  return isDefault ? Number(settingOf('maxMessageSize').fallback) : maxMessageSize;
}
