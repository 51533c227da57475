import { Argument, type Command } from 'commander';
import { bashCompletion } from '../completion/bash.ts';
import { completedCommands } from '../completion/commands.ts';
import { fishCompletion } from '../completion/fish.ts';
import { zshCompletion } from '../completion/zsh.ts';
import { print, type Terminal } from '../output/terminal.ts';

const shells = { bash: bashCompletion, zsh: zshCompletion, fish: fishCompletion };
type Shell = keyof typeof shells;

/** Adds `dqlited completion`, which prints a shell completion script. */
export function addCompletionCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('completion')
    .description('print a shell completion script')
    .addHelpText(
      'after',
      `
The Debian package installs these scripts for you.

Examples:
  dqlited completion bash > ~/.local/share/bash-completion/completions/dqlited
  dqlited completion zsh > ~/.zfunc/_dqlited        # with ~/.zfunc in $fpath
  dqlited completion fish > ~/.config/fish/completions/dqlited.fish`,
    );
  command
    .addArgument(new Argument('<shell>', 'your shell').choices(Object.keys(shells)))
    .action(async (shell: Shell) => {
      await print(terminal, shells[shell](completedCommands(program)));
    });
}
