import { homedir } from 'node:os';
import { join } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import { signalOf } from '../../wire/deadline.ts';
import { say, type Terminal } from '../output/terminal.ts';
import type { ServersOptions } from '../shared-options.ts';
import type { SqlRunner } from '../sql-runner.ts';
import type { Statement } from './script-reader.ts';
import type { OnRan } from './script-rehearsal.ts';
import type { ShellOutput } from './shell-output.ts';
import type { WriteCounts } from './write-counts.ts';

/** The state shared by all statements and dot commands of one `dqlited sql` run. */
export class ShellSession {
  readonly runner: SqlRunner;
  readonly output: ShellOutput;
  readonly options: ServersOptions;
  readonly terminal: Terminal;
  /** The stack of files that `.read` is reading, outermost first. */
  readonly openFiles: string[] = [];
  /** Whether a user is typing the statements, in which case row counts are printed. */
  isInteractive = false;
  /** Set on a terminal, and in a rehearsal. */
  writeCounts: WriteCounts | undefined;
  onRan: OnRan | undefined;
  hasTimer = false;
  hasQuit = false;
  /** Aborted by Ctrl-C in the interactive shell. */
  interruption: AbortSignal | undefined;

  constructor(runner: SqlRunner, output: ShellOutput, options: ServersOptions, terminal: Terminal) {
    this.runner = runner;
    this.output = output;
    this.options = options;
    this.terminal = terminal;
  }

  /** Returns the abort signal for a request that starts now, which fires on timeout or Ctrl-C. */
  limit(timeoutMs = this.options.timeout): AbortSignal | undefined {
    return signalOf({ timeoutMs, signal: this.interruption });
  }

  /**
   * Resolves a file argument of a dot command, expanding `~/`.
   * @throws UsageError
   */
  pathOf(file: string): string {
    if (file.startsWith('|')) throw new UsageError('the shell does not run programs: name a file');
    const home = this.terminal.environment.HOME ?? homedir();
    return file.startsWith('~/') ? join(home, file.slice(2)) : file;
  }

  /** Runs one statement and prints its rows. */
  async run(statement: Statement): Promise<void> {
    const { output, terminal } = this;
    const startedAt = performance.now();
    const rows = await this.runner
      .run(statement, output.printer(), this.limit())
      .finally(() => output.flush());
    this.writeCounts?.report(statement, rows);
    if (this.isInteractive && statement.effects.returns === 'found' && output.mode === 'table') {
      say(terminal, `(${rows} ${rows === 1 ? 'row' : 'rows'})`, 'dim');
    }
    if (this.hasTimer) {
      say(terminal, `Run Time: real ${((performance.now() - startedAt) / 1000).toFixed(3)}`, 'dim');
    }
    await this.onRan?.(statement);
  }
}
