import type { Command } from 'commander';
import { Failure } from '../../base/errors.ts';
import type { Load } from '../../operations/observe/load.ts';
import { CTRL_C, readKeys } from '../keys.ts';
import { askLocalServer, type LocalServerOptions, withLocalServer } from '../local-server.ts';
import { print, type Terminal } from '../output/terminal.ts';
import { topLines } from '../output/top-screen.ts';

const TIMEOUT_MS = 5000;
const INTERVAL_MS = 1000;

/** The escape sequences that enter and leave the terminal's alternate screen. */
const enterScreen = '\u001b[?1049h\u001b[?25l';
const leaveScreen = '\u001b[?25h\u001b[?1049l';

/** Adds `dqlited top`, which shows the local server's activity every second. */
export function addTopCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('top')
    .description('monitor the local server: request rates, latency, members and running statements')
    .addHelpText(
      'after',
      `
Press q to quit. If the output is not a terminal, it prints a one-second sample and exits.

Example:
  dqlited top`,
    );
  withLocalServer(command, TIMEOUT_MS).action((options: LocalServerOptions) =>
    terminal.out.isTTY === true ? watch(terminal, options) : printOnce(terminal, options),
  );
}

async function watch(terminal: Terminal, options: LocalServerOptions): Promise<void> {
  const stopped = new AbortController();
  const release = readKeys(terminal, (key) => {
    if (key === 'q' || key === CTRL_C) stopped.abort();
  });
  const stop = (): void => stopped.abort();
  process.once('SIGTERM', stop);
  const poller = new Poller(terminal, options);
  // Poll the server once before switching to the alternate screen. If the poll fails, its error is
  // then printed on the normal screen, where it stays visible.
  await poller.take();
  terminal.out.write(enterScreen);
  try {
    while (!stopped.signal.aborted) {
      await pause(INTERVAL_MS, stopped.signal);
      const lines = await poller.take().catch(failureLines);
      const { columns = 100, rows = 40 } = terminal.out as { columns?: number; rows?: number };
      const shown = lines.slice(0, rows - 1).map((line) => line.slice(0, columns));
      terminal.out.write(`\u001b[H${shown.map((line) => `${line}\u001b[K\n`).join('')}\u001b[J`);
    }
  } finally {
    terminal.out.write(leaveScreen);
    process.off('SIGTERM', stop);
    release();
  }
}

async function printOnce(terminal: Terminal, options: LocalServerOptions): Promise<void> {
  const poller = new Poller(terminal, options);
  await poller.take();
  await pause(INTERVAL_MS, undefined);
  await print(terminal, `${(await poller.take()).join('\n')}\n`);
}

/** Polls the server, and remembers the previous reading. */
class Poller {
  readonly #terminal: Terminal;
  readonly #options: LocalServerOptions;
  #before: Load | undefined;

  constructor(terminal: Terminal, options: LocalServerOptions) {
    this.#terminal = terminal;
    this.#options = options;
  }

  /** Returns the screen lines for the server's activity since the last call. */
  async take(): Promise<string[]> {
    const { environment } = this.#terminal;
    const [status, load, sessions] = await Promise.all([
      askLocalServer(this.#options, environment, 'status'),
      askLocalServer(this.#options, environment, 'load'),
      askLocalServer(this.#options, environment, 'sessions'),
    ]);
    const before = this.#before ?? load;
    this.#before = load;
    return topLines({ status, before, load, sessions });
  }
}

/**
 * Formats a failed poll for display. `top` keeps running, because the server may just be
 * restarting.
 */
function failureLines(error: unknown): string[] {
  if (!(error instanceof Failure)) throw error;
  return [error.message];
}

function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms);
    signal?.addEventListener('abort', () => {
      clearTimeout(timer);
      resolve();
    });
  });
}
