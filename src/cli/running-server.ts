import { type Command, Option } from 'commander';
import { Failure, UsageError } from '../base/errors.ts';
import { anySignal } from '../base/signals.ts';
import type { OperationName, OperationResult, Operations } from '../observe/operations.ts';
import type { Report } from '../protocol/report.ts';
import { settings, variableOf } from '../settings/options.ts';
import type { TlsFiles } from '../settings/tls-files.ts';
import { ClientError } from '../wire/client-error.ts';
import { reportOf } from '../wire/queries/cluster.ts';
import { sightingsBehind, stragglerMs } from '../wire/queries/listed-servers.ts';
import type { Dial } from '../wire/socket.ts';
import { askLocalServer, type LocalServerOptions } from './local-server.ts';
import type { Terminal } from './output/terminal.ts';
import { askRemoteServer } from './remote-server.ts';
import {
  parsePath,
  type ServersOptions,
  serversOption,
  withCredentials,
} from './shared-options.ts';

/** How long the servers behind a name get to identify themselves. */
const identifyMs = 2000;

type Environment = Terminal['environment'];

/** The options of the commands for a running server. `dial` is set whenever `servers` is. */
export type RunningServerOptions = LocalServerOptions &
  Partial<Pick<ServersOptions, 'dial' | 'servers'>>;

/** A running server, reached through its control socket or over the network. */
export interface RunningServer {
  /** The address from `--servers`. Undefined for the local server. */
  readonly address: string | undefined;
  ask<Q extends OperationName>(
    operation: Q,
    ...given: Parameters<Operations[Q]>
  ): Promise<OperationResult<Q>>;
}

/** One server's result. */
export interface Reply<T> {
  readonly server: RunningServer;
  readonly value: T;
}

/** The results of asking several servers. */
export interface Replies<T> {
  readonly replies: readonly [Reply<T>, ...Reply<T>[]];
  readonly failures: readonly Reply<Error>[];
}

/**
 * Adds the options that select a running server: `--data-dir`, or `--servers` with credentials.
 * @param variable whether DQLITED_SERVERS overrides a local server. It must not for a command whose
 * result describes one server, because scripts on a server's machine expect that server's result.
 */
export function withRunningServer(
  command: Command,
  timeoutMs: number,
  { variable = false }: { readonly variable?: boolean } = {},
): Command {
  const dataDir = new Option(
    '--data-dir <DIR>',
    `the data directory of the server (default: ${settings.dataDir.fallback}, then that of the packaged service) [${variableOf('dataDir')}]`,
  ).argParser(parsePath);
  const servers = serversOption('ask these servers instead of the one on this machine');
  command.addOption(dataDir).addOption(variable ? servers.env('DQLITED_SERVERS') : servers);
  return withCredentials(command, timeoutMs).hook('preAction', () => {
    const isGiven = (name: string): boolean => command.getOptionValueSource(name) === 'cli';
    if (isGiven('dataDir') && isGiven('servers')) {
      throw new UsageError('--data-dir and --servers both select a server: pass only one of them');
    }
  });
}

/** Returns the servers that `--servers` lists, or else the local server. */
export async function selectedServers(
  options: RunningServerOptions,
  environment: Environment,
): Promise<RunningServer[]> {
  const { dataDir, dial, servers, timeout } = options;
  if (servers === undefined || dial === undefined || dataDir !== undefined) {
    return [
      { address: undefined, ask: (...call) => askLocalServer(options, environment, ...call) },
    ];
  }
  // A slow name holds up no other entry, but if it is the only one, there is nothing else to ask.
  const lookupMs = servers.length === 1 ? timeout : stragglerMs;
  const found = await Promise.all(servers.map((entry) => addressesBehind(entry, dial, lookupMs)));
  return [...new Set(found.flat())].map((address) => ({
    address,
    ask: (...call) => askRemoteServer(address, { dial, timeout }, ...call),
  }));
}

/** Returns one address for each server that an entry resolves to, with the silent ones last. */
async function addressesBehind(entry: string, dial: Dial, lookupMs: number): Promise<string[]> {
  const enough = new AbortController();
  const ask = async (address: string): Promise<Report | undefined> => {
    const signal = anySignal([enough.signal, AbortSignal.timeout(identifyMs)]);
    const report = await reportOf(address, undefined, signal, dial).catch(() => undefined);
    if (report !== undefined) setTimeout(() => enough.abort(), stragglerMs).unref();
    return report;
  };
  const found = await sightingsBehind(entry, ask, dial.resolver, AbortSignal.timeout(lookupMs));
  return found !== undefined && found.length > 1 ? found.map((one) => one.entry) : [entry];
}

/**
 * Returns the options with which a suggested command reaches the same cluster as this one. A token
 * is left out, because it is a secret.
 * @param address the address of a member, for commands that cannot use a control socket
 * @param files that member's TLS files, which such commands find only without `--servers`
 */
export function connectionOptions(
  command: Command,
  address: string | undefined,
  files?: TlsFiles,
): string[] {
  const given = command.options.flatMap((option) => {
    const name = option.attributeName();
    const isGiven = /^(servers$|tls)/.test(name) && command.getOptionValueSource(name) === 'cli';
    return isGiven ? [String(option.long), String(command.getOptionValue(name))] : [];
  });
  const needsAddress = command.getOptionValueSource('dataDir') === 'cli' && address !== undefined;
  if (!needsAddress) return given;
  const own = files && [
    '--tls-cert',
    files.cert,
    '--tls-key',
    files.key,
    '--tls-ca',
    files.ca.join(),
  ];
  return ['--servers', address, ...(given.length > 0 ? given : (own ?? []))];
}

/**
 * Runs `ask` on each server in turn, and returns the first result.
 * @throws an error that names each server's failure, if all of them fail
 */
export async function firstReply<T>(
  servers: readonly RunningServer[],
  ask: (server: RunningServer) => Promise<T>,
): Promise<Reply<T>> {
  const errors: Error[] = [];
  for (const server of servers) {
    try {
      return { server, value: await ask(server) };
    } catch (error) {
      errors.push(expected(error));
    }
  }
  throw combined(errors);
}

/**
 * Runs `ask` on all servers at once.
 * @throws an error that names each server's failure, if all of them fail
 */
export async function allReplies<T>(
  servers: readonly RunningServer[],
  ask: (server: RunningServer) => Promise<T>,
): Promise<Replies<T>> {
  const outcomes = await Promise.all(
    servers.map((server) =>
      ask(server).then(
        (value) => ({ replies: [{ server, value }], failures: [] }),
        (error) => ({ replies: [], failures: [{ server, value: expected(error) }] }),
      ),
    ),
  );
  const [first, ...others] = outcomes.flatMap((outcome) => outcome.replies);
  const failures = outcomes.flatMap((outcome) => outcome.failures);
  if (first === undefined) throw combined(failures.map(({ value }) => value));
  return { replies: [first, ...others], failures };
}

/** Describes the failures of several servers in one line. */
export function failureText(failures: readonly Reply<Error>[]): string {
  return combined(failures.map(({ value }) => value)).message;
}

/** Rethrows bugs, so that they do not pass for an unreachable server. */
function expected(error: unknown): Error {
  if (error instanceof Failure || error instanceof ClientError) return error;
  throw error;
}

function combined(errors: readonly Error[]): Error {
  const [only] = errors;
  if (only !== undefined && errors.length === 1) return only;
  return new Failure([...new Set(errors.map(({ message }) => message))].join('; '));
}
