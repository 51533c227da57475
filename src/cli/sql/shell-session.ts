import { homedir } from 'node:os';
import { join } from 'node:path';
import { signalOf } from '../../../packages/client/src/deadline.ts';
import { UsageError } from '../../base/errors.ts';
import { say, type Terminal } from '../output/terminal.ts';
import type { ServersOptions } from '../shared-options.ts';
import type { SentStatement, SqlRunner } from '../sql-runner.ts';
import type { ShellOutput } from './shell-output.ts';

/** The state of one `dqlited sql`, which its statements and commands share. */
export class ShellSession {
  readonly runner: SqlRunner;
  readonly output: ShellOutput;
  readonly options: ServersOptions;
  readonly terminal: Terminal;
  /** The files of `.read` that are being read, the outermost first. */
  readonly openFiles: string[] = [];
  /** A person types the statements, and is told how many rows they have returned. */
  isInteractive = false;
  hasTimer = false;
  hasQuit = false;
  /** Ctrl-C in the interactive shell. */
  interruption: AbortSignal | undefined;

  constructor(runner: SqlRunner, output: ShellOutput, options: ServersOptions, terminal: Terminal) {
    this.runner = runner;
    this.output = output;
    this.options = options;
    this.terminal = terminal;
  }

  /** The limit of a request that begins now. */
  limit(timeoutMs = this.options.timeout): AbortSignal | undefined {
    return signalOf({ timeoutMs, signal: this.interruption });
  }

  /** The path of a file that a command names. @throws UsageError */
  pathOf(file: string): string {
    if (file.startsWith('|')) throw new UsageError('the shell starts no programs: name a file');
    const home = this.terminal.environment.HOME ?? homedir();
    return file.startsWith('~/') ? join(home, file.slice(2)) : file;
  }

  /** Runs one statement and prints its rows. */
  async run(statement: SentStatement): Promise<void> {
    const { output, terminal } = this;
    const startedAt = performance.now();
    const rows = await this.runner
      .run(statement, output.printer(), this.limit())
      .finally(() => output.flush());
    if (this.isInteractive && rows !== undefined && output.mode === 'table') {
      say(terminal, `(${rows} ${rows === 1 ? 'row' : 'rows'})`, 'dim');
    }
    if (this.hasTimer) {
      say(terminal, `Run Time: real ${((performance.now() - startedAt) / 1000).toFixed(3)}`, 'dim');
    }
  }
}
