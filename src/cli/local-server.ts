import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { isUsedByServer } from '../admin/offline/used-directory.ts';
import { Failure, UsageError } from '../base/errors.ts';
import { askControl, NotRunningError } from '../observe/control.ts';
import type { OperationName, OperationResult, Operations } from '../observe/operations.ts';
import type { Status } from '../observe/status.ts';
import { type Config, loadConfig } from '../settings/config.ts';
import { settings, variableOf } from '../settings/options.ts';
import { openSocket } from '../wire/cluster-guard.ts';
import type { Terminal } from './output/terminal.ts';
import { parsePath } from './shared-options.ts';

type Environment = Terminal['environment'];

/** The paths that packaging/dqlited.service uses. */
export const packagedService = {
  config: '/etc/dqlited/dqlited.yaml',
  dataDir: '/var/lib/dqlited',
} as const;

/**
 * The settings that can select a particular server. If the environment sets one of them, the CLI
 * does not assume that the server is at the default address.
 */
const namingSettings = ['dataDir', 'config', 'cluster'] as const;

/** A local server responds within this time, unless a long statement is blocking it. */
const probeTimeoutMs = 1000;
const probeOptions = { timeout: probeTimeoutMs };

/** The options of the commands that talk to the local server. */
export interface LocalServerOptions {
  readonly dataDir?: string;
  readonly timeout: number;
}

/**
 * Calls a method on the local server. The server is selected by --data-dir, DQLITED_DATA_DIR or
 * DQLITED_CONFIG. If none of these is set, it is the server that `dqlited start` runs in the
 * current directory, or else the packaged service.
 *
 * @throws Failure if no server is running there, or it doesn't respond
 */
export async function askLocalServer<Q extends OperationName>(
  { dataDir, timeout }: LocalServerOptions,
  environment: Environment,
  operation: Q,
  ...given: Parameters<Operations[Q]>
): Promise<OperationResult<Q>> {
  const directories = dataDir === undefined ? dataDirectories(environment) : [dataDir];
  for (const directory of directories) {
    try {
      return await askControl(directory, operation, timeout, ...given);
    } catch (error) {
      if (!(error instanceof NotRunningError)) throw error;
    }
  }
  const remote = environment.DQLITED_SERVERS
    ? 'start one, name its --data-dir, or pass --servers "$DQLITED_SERVERS"'
    : undefined;
  const { cloneNotice } = await import('../admin/offline/clone-notice.ts');
  throw new NotRunningError(directories, (await cloneNotice(directories)) ?? remote);
}

/** Returns whether this machine has, or is configured to have, a server. It need not be running. */
export function hasLocalServer(environment: Environment): boolean {
  if (namingSettings.some((name) => environment[variableOf(name)])) return true;
  // Many applications have a directory of their own under the default name.
  const isOurs = (path: string): boolean =>
    path !== settings.dataDir.fallback || isUsedByServer(path);
  return [packagedService.config, ...dataDirectories(environment)].some(
    (path) => existsSync(path) && isOurs(path),
  );
}

/**
 * Sets `--servers`, which was not given, to the local server's address. Returns that
 * server's status, if this user may query it.
 */
export async function findLocalServer(
  command: Command,
  environment: Environment,
): Promise<Status | undefined> {
  const options = command.opts<LocalServerOptions>();
  if (options.dataDir !== undefined) {
    const status = await askLocalServer(options, environment, 'status', { limit: 0 });
    command.setOptionValueWithSource('servers', [addressOf(status)], 'default');
    return status;
  }
  const named = settings.address.kind.read(environment[variableOf('address')] ?? '');
  const address = 'value' in named ? named.value : await usualAddress(environment);
  const found = await askLocalServer(probeOptions, environment, 'status', { limit: 0 }).catch(
    ignoreFailure,
  );
  // Use the status only if it came from the server at `address`. The server found through the data
  // directory may be a different one.
  const status = address === undefined || found?.address === address ? found : undefined;
  const known = status === undefined ? address : addressOf(status);
  const servers = known === undefined ? configuredServers(environment) : [known];
  if (servers !== undefined) command.setOptionValueWithSource('servers', servers, 'default');
  return status;
}

/** Returns the address at which this machine reaches a local server, rather than its original. */
function addressOf({ address, isClone, listen }: Status): string {
  return isClone ? listen : address;
}

/**
 * Returns the default address if a server is listening there and no environment variable selects
 * another one.
 */
async function usualAddress(environment: Environment): Promise<string | undefined> {
  const isNamed = namingSettings.some((name) => environment[variableOf(name)]);
  const { fallback } = settings.address;
  return !isNamed && (await accepts(fallback)) ? fallback : undefined;
}

/**
 * Returns the server addresses from the configuration, for users who lack permission to query the
 * local server. If the configuration has no explicit address, the cluster list is used, since any
 * server in it will do.
 */
function configuredServers(environment: Environment): readonly string[] | undefined {
  const config = serviceConfig(environment);
  if (config === undefined) return undefined;
  const { address, cluster, origins } = config;
  return origins.address === 'default' ? (cluster ?? [address]) : [address];
}

async function accepts(address: string): Promise<boolean> {
  return openSocket(address, AbortSignal.timeout(probeTimeoutMs)).then(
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
 * Loads the settings from the environment and from the config file, which is either the one named
 * by DQLITED_CONFIG or that of the packaged service. Returns undefined if they are invalid or
 * unreadable.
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
