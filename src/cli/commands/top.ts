import type { Command } from 'commander';
import { Failure } from '../../base/errors.ts';
import type { Load } from '../../operations/observe/load.ts';
import { CTRL_C, readKeys } from '../keys.ts';
import { askLocalServer, type LocalServerOptions, withLocalServer } from '../local-server.ts';
import { print, type Terminal } from '../output/terminal.ts';
import { topLines } from '../output/top-screen.ts';

const TIMEOUT_MS = 5000;
const INTERVAL_MS = 1000;

/** Control sequences: another screen, whose content is gone when the program ends; and back. */
const enterScreen = '\u001b[?1049h\u001b[?25l';
const leaveScreen = '\u001b[?25h\u001b[?1049l';

/** Adds `dqlited top`: what the server on this machine does, each second. */
export function addTopCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('top')
    .description('watch the server on this machine: requests, time, members, running statements')
    .addHelpText(
      'after',
      `
Press q to leave. Without a terminal it prints the load of one second and ends.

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
  const look = new Look(terminal, options);
  // Before the other screen: a failure has to stay visible.
  await look.take();
  terminal.out.write(enterScreen);
  try {
    while (!stopped.signal.aborted) {
      await pause(INTERVAL_MS, stopped.signal);
      const lines = await look.take().catch(failureLines);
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
  const look = new Look(terminal, options);
  await look.take();
  await pause(INTERVAL_MS, undefined);
  await print(terminal, `${(await look.take()).join('\n')}\n`);
}

/** Looks at the server again and again. */
class Look {
  readonly #terminal: Terminal;
  readonly #options: LocalServerOptions;
  #before: Load | undefined;

  constructor(terminal: Terminal, options: LocalServerOptions) {
    this.#terminal = terminal;
    this.#options = options;
  }

  /** What the server has done since the last call, as lines. */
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

/** The server may be restarting: the next look shows it again. */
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
