import { Command } from 'commander';
import { withoutSecrets } from '../base/secrets.ts';
import type { Terminal } from './output/terminal.ts';

/**
 * Creates the root command, without subcommands. Commander throws instead of exiting, and writes
 * its output to `terminal`.
 */
export function emptyProgram(terminal: Terminal, version: string): Command {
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
