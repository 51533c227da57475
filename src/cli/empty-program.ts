import { Command } from 'commander';
import { withoutSecrets } from '../base/secrets.ts';
import type { Terminal } from './output/terminal.ts';

/** A command line without commands. Commander's errors are thrown, its texts go to the terminal. */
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
    .showHelpAfterError('(--help shows what is possible)')
    .exitOverride()
    .addHelpText(
      'after',
      `
Data goes to stdout, talk to stderr. Exit codes: 0 done, 1 failed, 2 misused.

Examples:
  dqlited demo
  dqlited start
  dqlited sql app "SELECT 1"
  dqlited cluster list --json`,
    );
}
