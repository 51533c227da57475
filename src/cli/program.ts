import { Command } from 'commander';
import { withoutSecrets } from '../base/secrets.ts';
import type { Terminal } from './output/terminal.ts';

type LoadCommands = () => Promise<(program: Command, terminal: Terminal, version: string) => void>;

/** The modules of the CLI, by heading in the help and by the names of the commands that each adds. */
const commandTable: Record<string, Record<string, LoadCommands>> = {
  'Run a server:': {
    start: async () => (await import('./commands/start.ts')).addStartCommand,
    demo: async () => (await import('./commands/demo.ts')).addDemoCommand,
  },
  'Work with data:': {
    sql: async () => (await import('./commands/sql.ts')).addSqlCommand,
    migrate: async () => (await import('./commands/migrate.ts')).addMigrateCommand,
    run: async () => (await import('./commands/run.ts')).addRunCommand,
    follow: async () => (await import('./commands/follow.ts')).addFollowCommand,
    watch: async () => (await import('./commands/watch.ts')).addWatchCommand,
    import: async () => (await import('./commands/import.ts')).addImportCommand,
    dump: async () => (await import('./commands/dump.ts')).addDumpCommand,
    database: async () => (await import('./commands/database.ts')).addDatabaseCommands,
  },
  'Inspect a running cluster:': {
    status: async () => (await import('./commands/status.ts')).addStatusCommand,
    health: async () => (await import('./commands/health.ts')).addHealthCommand,
    top: async () => (await import('./commands/top.ts')).addTopCommand,
    'sessions kill': async () => (await import('./commands/sessions.ts')).addSessionCommands,
    statements: async () => (await import('./commands/statements.ts')).addStatementsCommand,
    explain: async () => (await import('./commands/explain.ts')).addExplainCommand,
  },
  'Configure a cluster:': {
    cluster: async () => (await import('./commands/cluster.ts')).addClusterCommands,
    settings: async () => (await import('./commands/settings.ts')).addSettingsCommand,
    cert: async () => (await import('./commands/cert.ts')).addCertCommands,
    access: async () => (await import('./access.ts')).addAccessCommands,
  },
  'Back up and restore:': {
    backup: async () => (await import('./commands/backup.ts')).addBackupCommands,
    restore: async () => (await import('./commands/restore.ts')).addRestoreCommand,
    history: async () => (await import('./commands/history.ts')).addHistoryCommand,
    undo: async () => (await import('./commands/undo.ts')).addUndoCommand,
  },
  'Without a running server:': {
    check: async () => (await import('./commands/check.ts')).addCheckCommands,
    doctor: async () => (await import('./commands/doctor.ts')).addDoctorCommand,
    recover: async () => (await import('./commands/recover.ts')).addRecoverCommand,
    convert: async () => (await import('./commands/convert.ts')).addConvertCommand,
  },
  'Get help:': {
    completion: async () => (await import('./commands/completion.ts')).addCompletionCommand,
  },
};

const modules = Object.entries(commandTable).flatMap(([heading, group]) =>
  Object.entries(group).map(([names, load]) => ({ heading, names: names.split(' '), load })),
);

/**
 * Assembles the CLI. If `name` is a command, only its module is loaded, because loading the others
 * would take longer than most commands do.
 */
export async function createProgram(
  terminal: Terminal,
  version: string,
  name?: string,
): Promise<Command> {
  const program = emptyProgram(terminal, version).hook('preAction', async (_, command) => {
    if (!command.options.some(({ long }) => long === '--servers')) return;
    const { prepareConnection } = await import('./prepare-connection.ts');
    await prepareConnection(command, terminal.environment);
  });
  for (const { heading, load } of modulesFor(name)) {
    (await load())(program.commandsGroup(heading), terminal, version);
  }
  return program.helpCommand(true);
}

function modulesFor(name = ''): typeof modules {
  if (name === '--version' || name === '-V') return [];
  const own = modules.filter(({ names }) => names.includes(name));
  // `completion` describes all the others.
  return own.length === 0 || name === 'completion' ? modules : own;
}

/**
 * Creates the root command, without subcommands. Commander throws instead of exiting, and writes
 * its output to `terminal`.
 */
function emptyProgram(terminal: Terminal, version: string): Command {
  return new Command('dqlited')
    .description(
      'Highly available SQLite as a service: a cluster daemon that speaks the dqlite wire protocol.',
    )
    .version(version, '-V, --version', 'print the version')
    .configureOutput({
      writeOut: (text) => terminal.out.write(text),
      writeErr: (text) => terminal.err.write(text),
      outputError: (text, write) => write(withoutSecrets(text).replace(/^error: /, 'dqlited: ')),
    })
    .configureHelp({ subcommandTerm: (command) => command.name() })
    .showHelpAfterError('(use --help for usage information)')
    .exitOverride()
    .addHelpText(
      'after',
      `
If something is wrong, start with \`status\`. Scripts and probes use \`health\`.
If a server does not start, run \`doctor\` on its data directory. Before you
deploy, run \`check\` on the disk and the archive.

Data goes to stdout, and messages go to stderr.
Exit codes: 0 success, 1 failure, 2 usage error.

Examples:
  dqlited demo
  dqlited start
  dqlited sql app "SELECT 1"
  dqlited cluster list --json`,
    );
}
