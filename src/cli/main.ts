import type { Command } from 'commander';
import { withoutSecrets } from '../base/secrets.ts';
import { keepCompiledCode } from '../runtime/process/compiled-code.ts';
import { tuneMimalloc } from '../runtime/process/memory-policy/allocator.ts';
import { packageVersion } from '../runtime/process/package-version.ts';
import { exitCode, explain } from './failure.ts';
import { processTerminal, say, serverTerminal, type Terminal } from './output/terminal.ts';
import { createProgram } from './program.ts';
import { sourceNotes } from './setting-sources.ts';

/** The time that the output of `run` gets to drain after its program has ended. */
const drainMs = 1000;

/** Runs the CLI and sets the process's exit code. Errors are printed without a stack trace. */
export async function main(args: readonly string[]): Promise<void> {
  // Log rotation scripts send SIGUSR1. Without a listener, Node.js would open its debugger port.
  process.on('SIGUSR1', () => {});
  dropEmptyVariables();
  const isServer = args[0] === 'start';
  const terminal = isServer ? serverTerminal() : processTerminal();
  // Catches unhandled rejections and errors thrown outside the command's promise. A server installs
  // its own handler ahead of this one.
  process.on('uncaughtException', (error) => process.exit(reportFailure(error, terminal)));
  if (isServer) tuneMimalloc();
  // Let the Raft thread load its code while this thread loads the rest of the server.
  if (isServer) (await import('../cluster/raft-thread/raft-program.ts')).loadRaftProgram();
  // A command that fails or only prints its help has compiled little of what its next run needs.
  if (!isServer && !args.slice(1).some((word) => word === '--help' || word === '-h'))
    process.on('exit', (code) => code === exitCode.done && keepCompiledCode());
  process.exitCode = await run(args, terminal);
  // A failed start may have left timers or threads behind, which must not keep the process alive.
  if (isServer && process.exitCode !== exitCode.done) process.exit();
  // Nothing that is still pending, such as a name lookup, may make `run` outlast its program.
  if (args[0] === 'run') setTimeout(() => process.exit(), drainMs).unref();
}

/** An empty setting counts as unset, but Commander would take it for the value of an option. */
function dropEmptyVariables(): void {
  // biome-ignore lint/style/noProcessEnv: Commander reads the environment itself
  const env = process.env;
  for (const [name, value] of Object.entries(env)) {
    if (name.startsWith('DQLITED_') && value === '') delete env[name];
  }
}

/** Runs a command line and returns its exit code. A failure is printed on stderr. */
export async function run(args: readonly string[], terminal: Terminal): Promise<number> {
  const program = await createProgram(terminal, packageVersion(), args[0]);
  if (args.length === 0) {
    program.outputHelp({ error: true });
    return exitCode.misused;
  }
  try {
    await program.parseAsync(args, { from: 'user' });
    return exitCode.done;
  } catch (error) {
    return reportFailure(error, terminal, program);
  }
}

/** Prints why a command failed, and returns its exit code. */
function reportFailure(error: unknown, terminal: Terminal, program?: Command): number {
  const { line, code } = explain(error, terminal.environment);
  if (line === undefined) return code;
  say(terminal, `dqlited: ${withoutSecrets(line)}`);
  for (const note of program ? sourceNotes(line, program) : []) say(terminal, note);
  return code;
}
