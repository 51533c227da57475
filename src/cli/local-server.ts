import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { openSocket } from '../../packages/client/src/socket.ts';
import { Failure, UsageError } from '../base/errors.ts';
import {
  type Answer,
  askControl,
  NotRunningError,
  type Question,
} from '../operations/observe/control.ts';
import type { Operations } from '../operations/observe/operations.ts';
import type { Status } from '../operations/observe/status.ts';
import { type Config, loadConfig } from '../operations/settings/config.ts';
import { settings, variableOf } from '../operations/settings/options.ts';
import type { Terminal } from './output/terminal.ts';
import { parsePath, withTimeout } from './shared-options.ts';

type Environment = Terminal['environment'];

/** The paths that packaging/dqlited.service uses. */
export const packagedService = {
  config: '/etc/dqlited/dqlited.yaml',
  dataDir: '/var/lib/dqlited',
} as const;

/** With one of these in a variable, the server is not the one at the default address. */
const namingSettings = ['dataDir', 'config', 'cluster'] as const;

/** A server on this machine answers sooner than this, except while a long statement blocks it. */
const LOOK_TIMEOUT_MS = 1000;
const look = { timeout: LOOK_TIMEOUT_MS };

/** Options of commands that ask the server on this machine. */
export interface LocalServerOptions {
  readonly dataDir?: string;
  readonly timeout: number;
}

/** Adds `--data-dir` and `--timeout`. */
export function withLocalServer(command: Command, timeoutMs: number): Command {
  return withTimeout(
    command.option(
      '--data-dir <DIR>',
      `its data directory (default: ${settings.dataDir.fallback}, then that of the packaged service) [${variableOf('dataDir')}]`,
      parsePath,
    ),
    timeoutMs,
  );
}

/**
 * Asks the server on this machine. That is the server of --data-dir, DQLITED_DATA_DIR or DQLITED_CONFIG, if one of these is
 * given. Otherwise it is the server that `dqlited start` has started in this folder, or the packaged service.
 *
 * @throws Failure when no server runs there, or it does not answer
 */
export async function askLocalServer<Q extends Question>(
  { dataDir, timeout }: LocalServerOptions,
  environment: Environment,
  question: Q,
  ...given: Parameters<Operations[Q]>
): Promise<Answer<Q>> {
  const directories = dataDir === undefined ? dataDirectories(environment) : [dataDir];
  for (const directory of directories) {
    try {
      return await askControl(directory, question, timeout, ...given);
    } catch (error) {
      if (!(error instanceof NotRunningError)) throw error;
    }
  }
  throw new NotRunningError(directories);
}

/**
 * For a command without `--servers`: finds the address of the server on this machine, and sets the option to it. Returns the state
 * of that server, if it tells it to this user.
 */
export async function findLocalServer(
  command: Command,
  environment: Environment,
): Promise<Status | undefined> {
  if (command.getOptionValueSource('servers') !== 'default') return undefined;
  const options = command.opts<LocalServerOptions>();
  if (options.dataDir !== undefined) {
    const status = await askLocalServer(options, environment, 'status');
    command.setOptionValueWithSource('servers', [status.address], 'default');
    return status;
  }
  const named = settings.address.kind.read(environment[variableOf('address')] ?? '');
  const address = 'value' in named ? named.value : await usualAddress(environment);
  const found = await askLocalServer(look, environment, 'status').catch(ignoreFailure);
  // In this folder another server may run than the one at that address.
  const status = address === undefined || found?.address === address ? found : undefined;
  const known = status?.address ?? address;
  const servers = known === undefined ? configuredServers(environment) : [known];
  if (servers !== undefined) command.setOptionValueWithSource('servers', servers, 'default');
  return status;
}

/** The default address, if a server answers there and no variable names another one. */
async function usualAddress(environment: Environment): Promise<string | undefined> {
  const isNamed = namingSettings.some((name) => environment[variableOf(name)]);
  const { fallback } = settings.address;
  return !isNamed && (await accepts(fallback)) ? fallback : undefined;
}

/**
 * The servers that the configuration names, for users who may not ask the server itself. Without an address of its own the
 * server takes one of the cluster, and each server of the cluster will do.
 */
function configuredServers(environment: Environment): readonly string[] | undefined {
  const config = serviceConfig(environment);
  if (config === undefined) return undefined;
  const { address, cluster, origins } = config;
  return origins.address === 'default' ? (cluster ?? [address]) : [address];
}

async function accepts(address: string): Promise<boolean> {
  return openSocket(address, AbortSignal.timeout(LOOK_TIMEOUT_MS)).then(
    (socket) => {
      socket.on('error', () => {}).destroy();
      return true;
    },
    () => false,
  );
}

function dataDirectories(environment: Environment): string[] {
  const named = environment[variableOf('dataDir')];
  if (named) return [parsePath(named)];
  const configured = serviceConfig(environment)?.dataDir ?? packagedService.dataDir;
  if (environment[variableOf('config')]) return [configured];
  return [...new Set([settings.dataDir.fallback, configured, packagedService.dataDir])];
}

/**
 * The settings in the file of DQLITED_CONFIG or of the packaged service, and in variables. Undefined when they are invalid, or
 * may not be read.
 */
export function serviceConfig(environment: Environment): Config | undefined {
  const isNamed = Boolean(environment[variableOf('config')]);
  const flags = !isNamed && existsSync(packagedService.config) ? packagedService : {};
  try {
    return loadConfig(flags, environment);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    return undefined;
  }
}

function ignoreFailure(error: unknown): undefined {
  if (!(error instanceof Failure)) throw error;
}
