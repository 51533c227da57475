import type { Command } from 'commander';
import { addAccessCommands } from './access.ts';
import { addBackupCommands } from './commands/backup.ts';
import { addCertCommands } from './commands/cert.ts';
import { addCheckCommands } from './commands/check.ts';
import { addClusterCommands } from './commands/cluster.ts';
import { addCompletionCommand } from './commands/completion.ts';
import { addConvertCommand } from './commands/convert.ts';
import { addDatabaseCommands } from './commands/database.ts';
import { addDemoCommand } from './commands/demo.ts';
import { addDoctorCommand } from './commands/doctor.ts';
import { addDumpCommand } from './commands/dump.ts';
import { addExplainCommand } from './commands/explain.ts';
import { addFollowCommand } from './commands/follow.ts';
import { addHealthCommand } from './commands/health.ts';
import { addHistoryCommand } from './commands/history.ts';
import { addImportCommand } from './commands/import.ts';
import { addMigrateCommand } from './commands/migrate.ts';
import { addRecoverCommand } from './commands/recover.ts';
import { addRestoreCommand } from './commands/restore.ts';
import { addRunCommand } from './commands/run.ts';
import { addSessionCommands } from './commands/sessions.ts';
import { addSettingsCommand } from './commands/settings.ts';
import { addSqlCommand } from './commands/sql.ts';
import { addStartCommand } from './commands/start.ts';
import { addStatementsCommand } from './commands/statements.ts';
import { addStatusCommand } from './commands/status.ts';
import { addTopCommand } from './commands/top.ts';
import { addUndoCommand } from './commands/undo.ts';
import { addWatchCommand } from './commands/watch.ts';
import { emptyProgram } from './empty-program.ts';
import type { Terminal } from './output/terminal.ts';
import { prepareConnection } from './prepare-connection.ts';

/** Assembles the full CLI from its commands. */
export function createProgram(terminal: Terminal, version: string): Command {
  const program = emptyProgram(terminal, version).hook('preAction', (_, command) =>
    prepareConnection(command, terminal.environment),
  );
  program.commandsGroup('Run a server:');
  addStartCommand(program, terminal, version);
  addDemoCommand(program, terminal);

  program.commandsGroup('Work with data:');
  addSqlCommand(program, terminal);
  addMigrateCommand(program, terminal);
  addRunCommand(program, terminal);
  addFollowCommand(program, terminal);
  addWatchCommand(program, terminal);
  addImportCommand(program, terminal);
  addDumpCommand(program, terminal);
  addDatabaseCommands(program, terminal);

  program.commandsGroup('Inspect a running cluster:');
  addStatusCommand(program, terminal);
  addHealthCommand(program, terminal);
  addTopCommand(program, terminal);
  addSessionCommands(program, terminal);
  addStatementsCommand(program, terminal);
  addExplainCommand(program, terminal);

  program.commandsGroup('Configure a cluster:');
  addClusterCommands(program, terminal);
  addSettingsCommand(program, terminal);
  addCertCommands(program, terminal);
  addAccessCommands(program, terminal);

  program.commandsGroup('Back up and restore:');
  addBackupCommands(program, terminal);
  addRestoreCommand(program, terminal);
  addHistoryCommand(program, terminal);
  addUndoCommand(program, terminal);

  program.commandsGroup('Without a running server:');
  addCheckCommands(program, terminal);
  addDoctorCommand(program, terminal);
  addRecoverCommand(program, terminal);
  addConvertCommand(program, terminal);

  program.commandsGroup('Get help:');
  addCompletionCommand(program, terminal);
  return program.helpCommand(true);
}
