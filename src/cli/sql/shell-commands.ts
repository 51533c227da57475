import { createReadStream, fstatSync, open } from 'node:fs';
import { Socket } from 'node:net';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { LeaderAccess } from '../../admin/leader-access.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import { isOneOf } from '../../base/sql-names.ts';
import { escaped } from '../../base/terminal-text.ts';
import { rowFormats } from '../../formats/row-printers.ts';
import { Cluster } from '../../wire/queries/cluster.ts';
import { memberTable } from '../output/member-table.ts';
import { lineModes } from './line-modes.ts';
import { Script } from './script.ts';
import type { Mode } from './shell-output.ts';
import type { ShellSession } from './shell-session.ts';

interface ShellCommand {
  /** The argument synopsis shown in help texts. */
  readonly usage: string;
  readonly doc: string;
  /** The minimum and maximum number of arguments. */
  readonly counts: readonly [number, number];
  run(session: ShellSession, args: readonly string[]): Promise<void> | void;
}

const modes: readonly Mode[] = [...rowFormats, ...lineModes];
/** The other names that `sqlite3` uses for output modes. */
const modeAliases: Readonly<Record<string, Mode>> = {
  box: 'table',
  column: 'table',
  columns: 'table',
  lines: 'line',
};
const modesWithHeaders: readonly Mode[] = ['table', 'markdown', 'spreadsheet'];

const shellCommands: Readonly<Record<string, ShellCommand>> = {
  tables: {
    usage: '[NAME]',
    doc: 'list the tables and views; % in a name is a wildcard',
    counts: [0, 1],
    run: (session, names) =>
      list(
        session,
        `SELECT name FROM sqlite_schema WHERE type IN ('table', 'view') AND NOT ${isOneOf('name', ['sqlite_%'])} AND ${isOneOf('name', names)} ORDER BY name`,
      ),
  },
  indexes: {
    usage: '[TABLE]',
    doc: 'list the indexes',
    counts: [0, 1],
    run: (session, names) =>
      list(
        session,
        `SELECT name FROM sqlite_schema WHERE type = 'index' AND ${isOneOf('tbl_name', names)} ORDER BY name`,
      ),
  },
  schema: {
    usage: '[NAME]',
    doc: 'show the CREATE statements of all tables, indexes, views and triggers, or of one',
    counts: [0, 1],
    run: async (...given) => (await import('./dump-command.ts')).printSchema(...given),
  },
  databases: {
    usage: '',
    doc: 'list the databases of the cluster',
    counts: [0, 0],
    run: async (session) => {
      const { dial, servers } = session.options;
      const leader = new LeaderAccess(servers, dial, session.limit());
      const databases = await leader.withRetries(() => leader.listDatabases());
      await session.output.write(databases.map(({ name }) => `${escaped(name)}\n`).join(''));
    },
  },
  dump: {
    usage: '[TABLE…]',
    doc: 'print the database, or some tables, as SQL; takes --preserve-rowids',
    counts: [0, Number.POSITIVE_INFINITY],
    run: async (...given) => (await import('./dump-command.ts')).printDump(...given),
  },
  read: {
    usage: 'FILE',
    doc: 'run the statements and commands of a file',
    counts: [1, 1],
    run: (session, [file = '']) => readScript(session, file),
  },
  import: {
    usage: 'FILE TABLE',
    doc: 'load CSV, TSV, JSON or JSON Lines, with the options of `dqlited import`',
    counts: [2, Number.POSITIVE_INFINITY],
    // Imported lazily, so that scripts that don't use `.import` don't load the file parsers.
    run: async (session, args) => (await import('./import-command.ts')).runImport(session, args),
  },
  mode: {
    usage: '[MODE]',
    doc: 'set the output mode, or list the modes',
    counts: [0, 2],
    run: ({ output }, [name, table]) => {
      if (name === undefined)
        return output.write(`current output mode: ${output.mode} (of ${modes.join(', ')})\n`);
      const mode = modeAliases[name.toLowerCase()] ?? choiceOf('.mode', name, modes);
      if (table !== undefined && mode !== 'insert')
        throw new UsageError('only .mode insert takes a table');
      output.mode = mode;
      output.insertInto = table ?? 'table';
      output.modeHasHeaders = modesWithHeaders.includes(mode);
      return undefined;
    },
  },
  format: {
    usage: 'FORMAT',
    doc: 'like .mode, but with the formats of --format, which include a header',
    counts: [1, 1],
    run: ({ output }, [name = '']) => {
      output.mode = choiceOf('.format', name, rowFormats);
      output.modeHasHeaders = true;
    },
  },
  headers: {
    usage: 'on|off',
    doc: 'turn column headers on or off',
    counts: [1, 1],
    run: ({ output }, [value = '']) => {
      output.hasHeaders = isOn('.headers', value);
    },
  },
  output: {
    usage: '[FILE]',
    doc: 'redirect the output to a file, or back to stdout',
    counts: [0, 1],
    run: (session, [file = 'stdout']) =>
      session.output.sendTo(file === 'stdout' ? undefined : session.pathOf(file)),
  },
  timer: {
    usage: 'on|off',
    doc: 'show how long each statement takes',
    counts: [1, 1],
    run: (session, [value = '']) => {
      session.hasTimer = isOn('.timer', value);
    },
  },
  bail: {
    usage: 'on',
    doc: 'has no effect: a script always stops at its first error',
    counts: [1, 1],
    run: (_session, [value = '']) => {
      if (!isOn('.bail', value)) throw new UsageError('a script always stops at its first error');
    },
  },
  leader: {
    usage: '',
    doc: 'show the address of the leader',
    counts: [0, 0],
    run: async (session) =>
      session.output.write(`${escaped(await clusterOf(session).leader(session.limit()))}\n`),
  },
  cluster: {
    usage: '',
    doc: 'show the members of the cluster',
    counts: [0, 0],
    run: async (session) => {
      const { leader, members } = await clusterOf(session).members(session.limit());
      await session.output.write(memberTable(leader, members));
    },
  },
  help: {
    usage: '',
    doc: 'show this text',
    counts: [0, 1],
    run: ({ output }) => {
      const lines = Object.entries(shellCommands).map(
        ([name, { usage, doc }]) => `  ${`.${name} ${usage}`.padEnd(24)}${doc}\n`,
      );
      const text =
        'End each statement with a semicolon. It may span several lines. Ctrl-C stops a running statement.\n';
      return output.write(text + lines.join(''));
    },
  },
  quit: {
    usage: '',
    doc: 'exit the shell (or press Ctrl-D)',
    counts: [0, 0],
    run: (session) => {
      session.hasQuit = true;
    },
  },
};

const commandAliases: Readonly<Record<string, string>> = { exit: 'quit', indices: 'indexes' };

/**
 * Runs a dot command, given as a line or as a list of words.
 * @throws UsageError if the command is unknown or its arguments are wrong
 */
export async function runShellCommand(
  line: string | readonly string[],
  session: ShellSession,
): Promise<void> {
  const [word = '', ...args] = typeof line === 'string' ? wordsOf(line) : line;
  const name = commandNamed(word);
  const command = name === undefined ? undefined : shellCommands[name];
  if (command === undefined) throw new UsageError(`no command ${word}: .help lists them`);
  const [min, max] = command.counts;
  if (args.length < min || args.length > max) {
    throw new UsageError(`write: .${name} ${command.usage}`.trimEnd());
  }
  try {
    await command.run(session, args);
  } finally {
    await session.output.flush();
  }
}

/**
 * Creates a script that can mix dot commands with its statements.
 * @param file the name to use in messages
 */
export function shellScript(session: ShellSession, file?: string): Script {
  return new Script(session, (line) => runShellCommand(line, session), file);
}

/** Returns true if `text` starts with a known dot command. */
export function isShellCommand(text: string): boolean {
  return text.startsWith('.') && commandNamed(wordsOf(text)[0] ?? '') !== undefined;
}

/**
 * Resolves a command name. Names are case-insensitive, and can be abbreviated to any unique prefix.
 */
function commandNamed(word: string): string | undefined {
  const start = word.slice(1).toLowerCase();
  if (Object.hasOwn(commandAliases, start)) return commandAliases[start];
  const names = Object.keys(shellCommands).filter((name) => name.startsWith(start));
  return names.length === 1 ? names[0] : undefined;
}

/**
 * Splits a line into words, honoring quotes. A trailing semicolon is ignored, since users type one
 * out of habit.
 */
function wordsOf(line: string): string[] {
  const words = (line.endsWith(';') ? line.slice(0, -1) : line).matchAll(
    /"([^"]*)"|'([^']*)'|\S+/g,
  );
  return Array.from(words, ([word, inDouble, inSingle]) => inDouble ?? inSingle ?? word);
}

function choiceOf<Choice extends string>(
  command: string,
  word: string,
  choices: readonly Choice[],
): Choice {
  const choice = choices.find((one) => one === word.toLowerCase());
  if (choice === undefined) throw new UsageError(`write: ${command} ${choices.join('|')}`);
  return choice;
}

function isOn(command: string, word: string): boolean {
  const lower = word.toLowerCase();
  if (['on', 'yes', 'true', '1'].includes(lower)) return true;
  if (['off', 'no', 'false', '0'].includes(lower)) return false;
  throw new UsageError(`write: ${command} on|off`);
}

function clusterOf({ options }: ShellSession): Cluster {
  return new Cluster(options.servers, options.dial);
}

/** Prints the strings returned by a single-column query, one per line. */
function list(session: ShellSession, sql: string): Promise<void> {
  return session.runner.query(
    sql,
    ([value]) => (value?.type === 'text' ? session.output.write(`${value.value}\n`) : undefined),
    session.limit(),
  );
}

async function readScript(session: ShellSession, file: string): Promise<void> {
  const path = resolve(session.pathOf(file));
  if (session.openFiles.includes(path)) throw new UsageError(`${file} reads itself`);
  session.openFiles.push(path);
  const reading = new AbortController();
  try {
    await shellScript(session, file).read(chunksOf(path, file, reading.signal));
  } finally {
    reading.abort();
    session.openFiles.pop();
  }
}

async function* chunksOf(path: string, file: string, signal: AbortSignal): AsyncGenerator<Buffer> {
  try {
    const fd = await promisify(open)(path, 'r');
    // A file stream's read of an idle pipe cannot be cancelled, and would keep the process alive.
    yield* fstatSync(fd).isFIFO()
      ? new Socket({ fd, readable: true, writable: false, signal })
      : createReadStream(path, { fd, signal });
  } catch (error) {
    throw new Failure(`${file} cannot be read: ${(error as Error).message.split(',')[0]}`);
  }
}
