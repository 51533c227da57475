import type { Command } from 'commander';
import { Failure } from '../../base/errors.ts';
import { sleep } from '../../base/sleep.ts';
import type { Load } from '../../observe/load.ts';
import type { Status } from '../../observe/status.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { ClientError } from '../../wire/client-error.ts';
import { ctrlC, readKeys } from '../keys.ts';
import { print, type Terminal } from '../output/terminal.ts';
import { topLines } from '../output/top-screen.ts';
import {
  allReplies,
  type Reply,
  type RunningServer,
  type RunningServerOptions,
  selectedServers,
  withRunningServer,
} from '../running-server.ts';

const timeoutMs = 5000;
const intervalMs = 1000;

/** The escape sequences that enter and leave the terminal's alternate screen. */
const enterScreen = '\u001b[?1049h\u001b[?25l';
const leaveScreen = '\u001b[?25h\u001b[?1049l';

/** Adds `dqlited top`, which shows a server's activity every second. */
export function addTopCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('top')
    .description('watch request rates, latency and running statements')
    .addHelpText(
      'after',
      `
Press q to quit. If the output is not a terminal, it prints a one-second sample and exits.
If --servers lists several servers, it follows the leader.

Example:
  dqlited top`,
    );
  withRunningServer(command, timeoutMs).action((options: RunningServerOptions) =>
    terminal.out.isTTY === true ? watch(terminal, options) : printOnce(terminal, options),
  );
}

async function watch(terminal: Terminal, options: RunningServerOptions): Promise<void> {
  const stopped = new AbortController();
  const release = readKeys(terminal, (key) => {
    if (key === 'q' || key === ctrlC) stopped.abort();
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
      await sleep(nodeClock, intervalMs, stopped.signal);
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

async function printOnce(terminal: Terminal, options: RunningServerOptions): Promise<void> {
  const poller = new Poller(terminal, options);
  await poller.take();
  await sleep(nodeClock, intervalMs);
  await print(terminal, `${(await poller.take()).join('\n')}\n`);
}

/** Polls the leader among the selected servers, and remembers the previous reading. */
class Poller {
  readonly #select: () => Promise<RunningServer[]>;
  #hasChoice = false;
  #before: { readonly server: RunningServer; readonly load: Load } | undefined;

  constructor(terminal: Terminal, options: RunningServerOptions) {
    this.#select = () => selectedServers(options, terminal.environment);
  }

  /** Returns the screen lines for the server's activity since the last call. */
  async take(): Promise<string[]> {
    const { server, value: status } = await this.#choose();
    const [load, sessions] = await Promise.all([server.ask('load'), server.ask('sessions')]);
    const before =
      this.#before && this.#before.server.address === server.address ? this.#before.load : load;
    this.#before = { server, load };
    return topLines({ status, before, load, sessions });
  }

  /** Stays with a server while it leads, so that a hung follower does not delay every frame. */
  async #choose(): Promise<Reply<Status>> {
    const last = this.#hasChoice ? this.#before?.server : undefined;
    const known = await last?.ask('status', { limit: 0 }).catch(() => undefined);
    if (last !== undefined && known?.state === 'leader') return { server: last, value: known };
    const servers = await this.#select();
    this.#hasChoice = servers.length > 1;
    const { replies } = await allReplies(servers, (server) => server.ask('status', { limit: 0 }));
    return replies.find(({ value }) => value.state === 'leader') ?? replies[0];
  }
}

/**
 * Formats a failed poll for display. `top` keeps running, because the server may just be
 * restarting.
 */
function failureLines(error: unknown): string[] {
  if (!(error instanceof Failure || error instanceof ClientError)) throw error;
  return [error.message];
}
