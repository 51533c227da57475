import { readFileSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { createInterface, type Interface } from 'node:readline';
import { escaped } from '../../base/terminal-text.ts';
import { explain } from '../failure.ts';
import { say, type Terminal } from '../output/terminal.ts';
import { ScriptReader } from './script-reader.ts';
import { shellScript } from './shell-commands.ts';
import type { ShellSession } from './shell-session.ts';
import { WriteCounts } from './write-counts.ts';

const historyLines = 1000;

/**
 * Runs the interactive shell until `.quit` or the end of the input. The session's runner must
 * already be connected.
 */
export async function runShell(session: ShellSession, database: string): Promise<void> {
  say(session.terminal, `connected to ${session.runner.leader}; .help shows the commands`);
  session.isInteractive = true;
  session.writeCounts = new WriteCounts(session.terminal, '', Number.POSITIVE_INFINITY);
  await new Shell(session, database).run();
}

class Shell {
  readonly #session: ShellSession;
  readonly #database: string;
  readonly #terminal: Terminal;
  readonly #lines: Interface;
  #statements = new ScriptReader();
  #running: AbortController | undefined;
  #inputEnded = false;

  constructor(session: ShellSession, database: string) {
    const { terminal } = session;
    this.#session = session;
    this.#database = database;
    this.#terminal = terminal;
    this.#lines = createInterface({
      input: terminal.in,
      output: terminal.out,
      terminal: terminal.in.isTTY === true,
      history: readHistory(terminal),
      historySize: historyLines,
      removeHistoryDuplicates: true,
    });
    this.#lines.once('close', () => {
      this.#inputEnded = true;
    });
    this.#lines.on('history', (lines) => writeHistory(terminal, lines));
    this.#lines.on('SIGINT', () => this.#interrupt());
  }

  async run(): Promise<void> {
    this.#prompt();
    for await (const line of this.#lines) {
      await this.#take(line);
      if (this.#session.hasQuit) break;
      this.#prompt();
    }
    this.#lines.close();
    if (this.#session.runner.inTransaction)
      say(this.#terminal, 'the open transaction is rolled back');
  }

  /**
   * Prints the prompt: `app> `, or `app*> ` in a transaction, or `...> ` in the middle of a
   * statement.
   */
  #prompt(): void {
    // Don't prompt if stdin was closed while a statement was running. The lines that were typed
    // before it closed are still executed.
    if (this.#inputEnded) return;
    const database = escaped(this.#database);
    const start = this.#session.runner.inTransaction ? `${database}*> ` : `${database}> `;
    this.#lines.setPrompt(this.#statements.isOpen ? '...> '.padStart(start.length) : start);
    this.#lines.prompt();
  }

  /**
   * Runs the statements and commands that a line of input completes, unless interrupted by Ctrl-C.
   * Errors are printed instead of thrown.
   */
  async #take(line: string): Promise<void> {
    const running = new AbortController();
    this.#running = running;
    this.#session.interruption = running.signal;
    try {
      const items = this.#statements.push(Buffer.from(`${line}\n`));
      // Set every line number to 1, which keeps line numbers out of error messages. They would mean
      // nothing for interactive input.
      await shellScript(this.#session).run(items.map((item) => ({ ...item, line: 1 })));
    } catch (error) {
      this.#statements = new ScriptReader();
      const { line } = explain(error, this.#terminal.environment);
      say(this.#terminal, running.signal.aborted ? 'interrupted' : `error: ${line}`);
    } finally {
      this.#running = undefined;
    }
  }

  /**
   * Handles Ctrl-C by interrupting the running statement, or else clearing the input. If there is
   * neither, it explains how to exit.
   */
  #interrupt(): void {
    if (this.#running !== undefined) {
      this.#running.abort();
      return;
    }
    const isEmpty = !this.#statements.isOpen && this.#lines.line === '';
    this.#statements = new ScriptReader();
    this.#terminal.out.write('\n');
    if (isEmpty) say(this.#terminal, 'type .quit to leave the shell');
    // Send Ctrl-E and Ctrl-U, because readline has no function to clear the line.
    this.#lines.write(null, { ctrl: true, name: 'e' });
    this.#lines.write(null, { ctrl: true, name: 'u' });
    this.#prompt();
  }
}

function historyPath({ environment }: Terminal): string {
  return join(environment.HOME ?? homedir(), '.dqlited_history');
}

/** Returns the lines of the history file, newest first, as readline expects. */
function readHistory(terminal: Terminal): string[] {
  try {
    return readFileSync(historyPath(terminal), 'utf8').split('\n').filter(Boolean).reverse();
  } catch {
    return [];
  }
}

function writeHistory(terminal: Terminal, lines: readonly string[]): void {
  try {
    writeFileSync(historyPath(terminal), `${[...lines].reverse().join('\n')}\n`, { mode: 0o600 });
  } catch {
    // If the home directory is not writable, do without history.
  }
}
