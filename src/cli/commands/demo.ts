import { delimiter, dirname, relative } from 'node:path';
import process from 'node:process';
import { setTimeout as pause } from 'node:timers/promises';
import { type Command, Option } from 'commander';
import { Failure } from '../../base/errors.ts';
import { time } from '../../settings/setting-kinds.ts';
import { ClientError } from '../../wire/client-error.ts';
import { DemoCluster } from '../demo/cluster.ts';
import { Display } from '../demo/display.ts';
import { DemoLoad, demoDatabase, type Outcome } from '../demo/load.ts';
import type { DemoServer } from '../demo/server.ts';
import { number, type View } from '../demo/view.ts';
import { pollIntervalMs, Watch } from '../demo/watch.ts';
import { ctrlC, readKeys } from '../keys.ts';
import { print, type Terminal } from '../output/terminal.ts';
import { parserOf } from '../shared-options.ts';

/** Adds `dqlited demo`, which runs a three-server cluster and lets the user kill its servers. */
export function addDemoCommand(program: Command, terminal: Terminal): void {
  program
    .command('demo')
    .description('run a three-server demo: kill the leader and watch the writes continue')
    .addOption(
      new Option(
        '--seconds <N>',
        'stop after this many seconds instead of waiting for Ctrl-C',
      ).argParser(parserOf(time('SECONDS', 1, 86_400))),
    )
    .addHelpText(
      'after',
      `
The demo starts three servers on free local ports, along with clients that write to them. The data
lives in a temporary directory, which is removed on exit. The exit code is 0 if no acknowledged write
was lost.

In the demo, an election starts about 0.25 s after the leader's process dies.

Examples:
  dqlited demo
  dqlited demo --seconds 10`,
    )
    .action(async ({ seconds }: { seconds?: number }) => {
      const end = new AbortController();
      const forget = onSignals(end);
      try {
        await runDemo(terminal, end, seconds);
      } finally {
        forget();
      }
    });
}

/**
 * Handles signals: the first stops the demo gracefully, and the second exits the process
 * immediately. The servers exit along with it.
 */
function onSignals(end: AbortController): () => void {
  const take = (): void => {
    if (end.signal.aborted) process.exit(1);
    end.abort();
  };
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
  for (const signal of signals) process.on(signal, take);
  return () => {
    for (const signal of signals) process.off(signal, take);
  };
}

async function runDemo(
  terminal: Terminal,
  end: AbortController,
  seconds: number | undefined,
): Promise<void> {
  await print(terminal, 'Starting three servers.\n');
  const cluster = await started(DemoCluster.start(terminal.environment, end.signal), end.signal);
  let load: DemoLoad | undefined;
  try {
    load = await started(DemoLoad.start(cluster.addresses, end.signal), end.signal);
    await print(terminal, introduction(cluster.addresses, terminal));
    const timer = seconds && setTimeout(() => end.abort(), seconds * 1000);
    await show(cluster, load, terminal, end);
    clearTimeout(timer);
    if (cluster.startMajority()) {
      await print(terminal, 'Restarting the dead servers, so that the writes can be counted.\n');
    }
    await print(terminal, `${verdictOn(await load.check())}\n${nextStep(terminal)}`);
  } finally {
    load?.close();
    await cluster.close();
  }
}

/** Awaits `start`, and rephrases a client error in terms that make sense to a demo user. */
async function started<T>(start: Promise<T>, ending: AbortSignal): Promise<T> {
  try {
    return await start;
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    if (ending.aborted) throw new Failure('the demo ended before its servers were ready');
    throw new Failure(
      `the servers have not formed a cluster yet, the machine may be too busy: ${error.message}`,
    );
  }
}

/** Displays the cluster until the demo ends, and then stops the workload. */
async function show(
  cluster: DemoCluster,
  load: DemoLoad,
  terminal: Terminal,
  end: AbortController,
): Promise<void> {
  const watch = new Watch(cluster, load);
  const display = new Display(terminal);
  let view: View | undefined;
  const press = (key: string): void => {
    if (key === ctrlC || key === 'q') end.abort();
    else if (key === 'k') void leaderOf(view, cluster)?.kill();
    else cluster.toggle(Number(key));
  };
  const release = readKeys(terminal, press);
  try {
    while (!end.signal.aborted) {
      view = await watch.poll();
      display.show(view);
      await Promise.race([pause(pollIntervalMs, undefined, { signal: end.signal }), load.running]);
    }
  } catch (error) {
    if (!end.signal.aborted) throw error;
  } finally {
    release();
  }
  await load.end();
  if (view !== undefined) display.show({ ...view, acknowledged: load.acknowledged });
}

function leaderOf(view: View | undefined, cluster: DemoCluster): DemoServer | undefined {
  const leader = view?.servers.find(({ state }) => state === 'leader');
  return cluster.servers.find(({ id }) => id === leader?.id);
}

function introduction(addresses: readonly string[], terminal: Terminal): string {
  const hint = terminal.in.isTTY === true ? ' (press k)' : '';
  return `Three servers form a cluster, and clients are writing to it.
Kill the leader${hint} or any other server, and watch the writes continue.
Ctrl-C ends the demo. To query the database from another terminal:

  ${programName(terminal)} sql --servers ${addresses.join(',')} ${demoDatabase}

`;
}

/** @throws Failure if an acknowledged write was lost or a read was stale */
function verdictOn({ acknowledged, lost, staleReads }: Outcome): string {
  if (lost > 0) {
    throw new Failure(
      `${lost} of ${acknowledged} acknowledged writes are missing: if you did not delete them, this is a bug in dqlited, please report it`,
    );
  }
  if (staleReads > 0) {
    throw new Failure(
      `${staleReads} reads did not see a write that was acknowledged before: this is a bug in dqlited, please report it`,
    );
  }
  return `${number(acknowledged)} writes were acknowledged, and every one of them is there.`;
}

function nextStep(terminal: Terminal): string {
  return `Next: ${programName(terminal)} start runs a server that keeps its data.\n`;
}

/** Returns the command with which the user can run this program from the current directory. */
function programName({ environment }: Terminal): string {
  const path = process.argv[1] ?? '';
  if (environment.PATH?.split(delimiter).includes(dirname(path))) return 'dqlited';
  const fromHere = relative(process.cwd(), path);
  return fromHere.startsWith('..') ? path : `./${fromHere}`;
}
