import { type Command, InvalidArgumentError, Option } from 'commander';
import { UsageError } from '../../base/errors.ts';
import { maxLeaseMs, minLeaseMs } from '../../protocol/leases.ts';
import { inheritanceOf } from '../../run/inheritance.ts';
import { MappedFile } from '../../run/mapped-file.ts';
import { findSqliteExtension } from '../../runtime/native/sqlite-extension.ts';
import { duration, size } from '../../settings/setting-kinds.ts';
import { ServerList } from '../../wire/leader.ts';
import { ProgramExit } from '../failure.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { parsePath, parserOf, type ServersOptions, withServers } from '../shared-options.ts';

const timeoutMs = 30_000;
const hourMs = 3_600_000;
const leaseMs = 10_000;
const startTimeoutMs = 300_000;
const stopTimeoutMs = 60_000;
const mib = 1024 * 1024;

interface Mapping {
  readonly path: string;
  readonly database: string;
}

interface RunCommandOptions extends ServersOptions {
  readonly map?: readonly Mapping[];
  readonly printExtension?: boolean;
  readonly preload: boolean;
  readonly hooks: boolean;
  readonly pageCache: number;
  readonly writeBuffer: number;
  readonly maxTransactionTime: number;
  readonly exclusive?: boolean;
  readonly lease?: number;
  readonly startTimeout?: number;
  readonly stopTimeout?: number;
}

const example = 'dqlited run --map ./db.sqlite3=app -- python manage.py runserver';

/** Adds `dqlited run`. */
export function addRunCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('run')
    .description(
      'run an unmodified program, and redirect its SQLite file to a database in the cluster',
    )
    .usage('--map <FILE=DATABASE> [options] -- <program...>')
    .argument('[program...]', 'the program and its arguments, after --')
    .option(
      '--map <FILE=DATABASE>',
      'the program finds DATABASE at FILE; may be repeated',
      addMapping,
    )
    .option(
      '--exclusive',
      'run the program only while this instance holds the lease on all mapped databases, and otherwise wait as a standby',
    )
    .option(
      '--lease <DURATION>',
      `with --exclusive, how long a standby waits for a holder that has failed (default: ${leaseMs / 1000}s)`,
      parserOf(duration(minLeaseMs, maxLeaseMs)),
    )
    .option(
      '--start-timeout <DURATION>',
      `with --exclusive, how long a program may take to get ready after a takeover, before systemd's watchdog is allowed to expire (default: ${startTimeoutMs / 60_000}min)`,
      parserOf(duration(1000, 24 * hourMs)),
    )
    .option(
      '--stop-timeout <DURATION>',
      `with --exclusive, how long a program that hands over may take to stop before it is killed (default: ${stopTimeoutMs / 1000}s, or --lease if that is longer)`,
      parserOf(duration(1000, 24 * hourMs)),
    )
    .option(
      '--print-extension',
      'print the path of the extension, for programs with their own copy of SQLite',
    )
    .option('--no-preload', 'do not add the extension to LD_PRELOAD')
    .option('--no-hooks', 'do not add startup hooks for Node.js, Bun, Python and Ruby')
    .addOption(sizeOption('--page-cache <SIZE>', "the size of each connection's page cache", 32))
    .addOption(
      sizeOption(
        '--write-buffer <SIZE>',
        'the size at which a transaction spills to a temporary file',
        4,
      ),
    )
    .addOption(
      new Option(
        '--max-transaction-time <DURATION>',
        "how long a running program's transaction is kept from expiring as idle",
      )
        .default(24 * hourMs, '24h')
        .argParser(parserOf(duration(1000, 365 * 24 * hourMs))),
    );
  withServers(command, timeoutMs)
    .addHelpText(
      'after',
      `
The program gets the terminal and any signals, and dqlited run exits with the program's exit code.
--timeout limits how long a statement waits for an unreachable cluster, not how long the program runs.

Example:
  ${example}`,
    )
    .action((words: string[], options: RunCommandOptions) => run(words, options, terminal));
}

async function run(
  words: readonly string[],
  options: RunCommandOptions,
  terminal: Terminal,
): Promise<void> {
  if (options.printExtension === true) return print(terminal, `${findSqliteExtension()}\n`);
  if (options.map === undefined) throw new UsageError(`--map is missing, as in: ${example}`);
  if (!words[0]) throw new UsageError(`name the program after --, as in: ${example}`);
  const { lease, startTimeout, stopTimeout } = options;
  const leaseFlags = { lease, 'start-timeout': startTimeout, 'stop-timeout': stopTimeout };
  for (const [flag, value] of Object.entries(leaseFlags)) {
    if (value !== undefined && options.exclusive !== true)
      throw new UsageError(`--${flag} needs --exclusive`);
  }
  const start = options.exclusive
    ? (await import('../../run/run-exclusively.ts')).runExclusively
    : (await import('../../run/run-program.ts')).runProgram;
  const code = await start({
    inheritance: inheritanceOf(words, terminal.environment),
    files: filesOf(options.map),
    extension: findSqliteExtension(),
    preload: options.preload,
    hooks: options.hooks,
    cacheBytes: options.pageCache,
    bufferBytes: options.writeBuffer,
    servers: new ServerList(options.servers, options.dial),
    timeoutMs: options.timeout,
    leaseMs: lease ?? leaseMs,
    startTimeoutMs: startTimeout ?? startTimeoutMs,
    stopTimeoutMs: stopTimeout ?? Math.max(stopTimeoutMs, lease ?? 0),
    maxTransactionMs: options.maxTransactionTime,
    warn: (message) => say(terminal, `dqlited: ${message}`),
  });
  if (code !== 0) throw new ProgramExit(code);
}

function filesOf(mappings: readonly Mapping[]): MappedFile[] {
  const files = new Map<string, MappedFile>();
  for (const { database, path } of mappings) {
    const file = new MappedFile(path, database);
    if ((file.path + file.alias).includes('\n'))
      throw new UsageError('a mapped path cannot contain a line break');
    if (files.has(file.path)) throw new UsageError(`${path} is mapped twice: remove one --map`);
    files.set(file.path, file);
  }
  return [...files.values()];
}

function addMapping(text: string, before: readonly Mapping[] = []): readonly Mapping[] {
  const [, path, database] = /^(.+)=([^=]+)$/s.exec(text) ?? [];
  if (path === undefined || database === undefined) {
    throw new InvalidArgumentError('It must be a file and a database, such as ./db.sqlite3=app.');
  }
  return [...before, { path: parsePath(path), database }];
}

function sizeOption(flags: string, description: string, defaultMib: number): Option {
  return new Option(flags, description)
    .default(defaultMib * mib, `${defaultMib}MiB`)
    .argParser(parserOf(size(mib, 65_536 * mib)));
}
