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

const HISTORY_LINES = 1000;

/** Runs the interactive shell until `.quit` or the end of the input. The runner of the session must be connected. */
export async function runShell(session: ShellSession, database: string): Promise<void> {
  say(session.terminal, `connected to ${session.runner.leader}; .help shows the commands`);
  session.isInteractive = true;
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
      historySize: HISTORY_LINES,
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

  /** The prompt is `app> `, or `app*> ` in a transaction, or `...> ` when a statement has begun. */
  #prompt(): void {
    // The input may have ended while a statement was running. Lines that were typed before are still executed.
    if (this.#inputEnded) return;
    const database = escaped(this.#database);
    const start = this.#session.runner.inTransaction ? `${database}*> ` : `${database}> `;
    this.#lines.setPrompt(this.#statements.isOpen ? '...> '.padStart(start.length) : start);
    this.#lines.prompt();
  }

  /** Runs what a line of input completes, until Ctrl-C stops it. Prints an error instead of throwing it. */
  async #take(line: string): Promise<void> {
    const running = new AbortController();
    this.#running = running;
    this.#session.interruption = running.signal;
    try {
      const items = this.#statements.push(Buffer.from(`${line}\n`));
      // The lines of the shell have no numbers.
      await shellScript(this.#session).run(items.map((item) => ({ ...item, line: 1 })));
    } catch (error) {
      this.#statements = new ScriptReader();
      const { line } = explain(error, this.#terminal.environment);
      say(this.#terminal, running.signal.aborted ? 'interrupted' : `error: ${line}`);
    } finally {
      this.#running = undefined;
    }
  }

  /** Handles Ctrl-C: stops the running statement, or else clears the input. If there is none, says how to leave the shell. */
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

/** The lines of the history file, newest first, as readline needs them. */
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
    // Without a writable home directory there is no history.
  }
}
