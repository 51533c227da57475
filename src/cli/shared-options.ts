import { type Command, InvalidArgumentError, Option } from 'commander';
import { settings, variableOf } from '../settings/options.ts';
import {
  addresses,
  choice,
  path,
  paths,
  type SettingKind,
  time,
} from '../settings/setting-kinds.ts';
import type { TlsSettings } from '../settings/tls-files.ts';
import type { Dial } from '../wire/socket.ts';

/** The options of the commands that connect to a cluster. */
export interface ServersOptions extends TlsSettings {
  readonly servers: readonly string[];
  /**
   * Connects to servers, using TLS if the options specify certificates. See `prepareConnection`.
   */
  readonly dial: Dial;
  readonly authToken?: string;
  /** Whether a server was given as an https URL. */
  readonly asksForTls?: boolean;
  readonly timeout: number;
}

/**
 * A Commander argument parser for paths. It applies the same rules as the server's path settings.
 */
export const parsePath: (text: string) => string = parserOf(path('PATH'));

const defaultServers = [settings.address.fallback];

/**
 * Adds `--servers`, the credentials and `--timeout`.
 * @param minTimeoutMs 0 if the command can wait without a limit
 */
export function withServers(command: Command, timeoutMs: number, minTimeoutMs = 1): Command {
  const servers = serversOption('one or more servers of the cluster')
    .env('DQLITED_SERVERS')
    .default(defaultServers, 'the server on this machine');
  return withCredentials(command.addOption(servers), timeoutMs, minTimeoutMs);
}

/** Creates the `--servers` option. */
export function serversOption(description: string): Option {
  return new Option('-s, --servers <ADDRESS[,ADDRESS…]>', description).argParser(
    parserOf(addresses),
  );
}

/** Adds the TLS options, `--auth-token` and `--timeout`. */
export function withCredentials(command: Command, timeoutMs: number, minTimeoutMs = 1): Command {
  const token = new Option('--auth-token <TOKEN>', 'a signed token, or NAME:PASSWORD').env(
    'DQLITED_AUTH_TOKEN',
  );
  for (const event of ['option:servers', 'optionEnv:servers', 'option:from']) {
    command.on(event, (text: string) => noteScheme(command, text));
  }
  return withTimeout(withTls(command).addOption(token), timeoutMs, minTimeoutMs);
}

/** Sets `asksForTls` from the text of a list of servers, whose parsed value has no schemes. */
export function noteScheme(command: Command, text: string): void {
  if (/https:\/\//i.test(text)) command.setOptionValue('asksForTls', true);
}

/** Adds the TLS options, which match those of `dqlited start`. */
function withTls(command: Command): Command {
  const options = [
    new Option(
      '--tls-dir <DIR>',
      'the directory with your tls.crt, tls.key and ca.crt; replaces the next three options',
    ).argParser(parsePath),
    new Option('--tls-cert <FILE>', 'your certificate').argParser(parsePath),
    new Option('--tls-key <FILE>', 'your private key').argParser(parsePath),
    new Option(
      '--tls-ca <FILE[,FILE…]>',
      'the CA certificates to trust; with --auth-token, you need no certificate of your own',
    ).argParser(parserOf(paths)),
    new Option('--tls <required|optional>', 'whether servers must use TLS')
      .choices(['required', 'optional'])
      .argParser(parserOf(choice(['required', 'optional'])))
      .default('required'),
  ];
  const names = ['tlsDir', 'tlsCert', 'tlsKey', 'tlsCa', 'tls'] as const;
  for (const [i, option] of options.entries()) {
    command.addOption(option.env(variableOf(names[i] ?? 'tls')).helpGroup('TLS:'));
  }
  return command;
}

/** Adds `--timeout`. */
function withTimeout(command: Command, timeoutMs: number, minMs: number): Command {
  return command.addOption(
    new Option('--timeout <MS>', 'give up after this many milliseconds, or a duration such as 5s')
      .default(timeoutMs)
      .argParser(parserOf(time('MS', minMs, 24 * 3_600_000))),
  );
}

/** Adds `--json`. */
export function withJson(command: Command): Command {
  return command.option('--json', 'print JSON; integers keep all their digits');
}

/** Turns a setting kind into a Commander argument parser. */
export function parserOf<T>(kind: SettingKind<T>): (text: string) => T {
  return (text) => {
    const reading = kind.read(text);
    if ('value' in reading) return reading.value;
    throw new InvalidArgumentError(`It must be ${reading.expected}.`);
  };
}
