import type { Command } from 'commander';
import { withoutSecrets } from '../base/secrets.ts';
import { packageVersion } from '../runtime/process/package-version.ts';
import { exitCode, explain } from './failure.ts';
import { processTerminal, say, type Terminal } from './output/terminal.ts';

/** Runs the command line of this process and sets its exit code. Errors are printed without a stack. */
export async function main(args: readonly string[]): Promise<void> {
  const terminal = processTerminal();
  // Handles errors outside of the command's promise, and unhandled rejections. A server adds a handler that comes first.
  process.on('uncaughtException', (error) => process.exit(tell(error, terminal)));
  // The Raft thread loads its program while this thread loads the rest of the server.
  if (args[0] === 'start')
    (await import('../cluster/raft-thread/raft-program.ts')).loadRaftProgram();
  process.exitCode = await run(args, terminal);
}

/** Runs a command line and returns its exit code. Prints a failure as one line on stderr. */
export async function run(args: readonly string[], terminal: Terminal): Promise<number> {
  const program = await programFor(args, terminal);
  if (args.length === 0) {
    program.outputHelp({ error: true });
    return exitCode.misused;
  }
  try {
    await program.parseAsync(args, { from: 'user' });
    return exitCode.done;
  } catch (error) {
    return tell(error, terminal);
  }
}

/** A server needs no other command than `start`. Without them it has 7 MB less memory. */
async function programFor([name]: readonly string[], terminal: Terminal): Promise<Command> {
  const version = packageVersion();
  if (name === 'start') {
    const { emptyProgram } = await import('./empty-program.ts');
    const { addStartCommand } = await import('./commands/start.ts');
    const program = emptyProgram(terminal, version);
    addStartCommand(program, terminal, version);
    return program;
  }
  const { createProgram } = await import('./program.ts');
  return createProgram(terminal, version);
}

/** Prints why a command has failed. Returns its exit code. */
function tell(error: unknown, terminal: Terminal): number {
  const { line, code } = explain(error, terminal.environment);
  if (line !== undefined) say(terminal, `dqlited: ${withoutSecrets(line)}`);
  return code;
}
