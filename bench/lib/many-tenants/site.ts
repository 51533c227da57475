/** The clusters under test, and paired measurements of them. */
import { join } from 'node:path';
import { type Cluster, connectCluster } from '../../../src/client/index.ts';
import { daemonCommand, directoryUntilExit } from '../../../test/support/daemon.ts';
import { TestCluster } from '../../../test/support/test-cluster.ts';
import { Meter } from '../regress/meter.ts';
import { medianAndRange, pairedRatio } from '../shop/report.ts';

export interface Site {
  readonly servers: TestCluster;
  readonly client: Cluster;
  /** Starts measuring the running servers. */
  meter(): Meter;
  stop(): Promise<void>;
}

interface SiteOptions {
  readonly checkout?: string;
  readonly preload?: string;
  readonly flags?: readonly string[];
}

/** Runs one round, and returns the CPU time of one operation in milliseconds. */
export type Side = () => Promise<number>;

export const patienceMs = 1_200_000;
const warmUpRounds = 3;

/**
 * Starts servers with the default settings, except that they do not poll, which would count idle
 * time as CPU time.
 */
export async function startSite(
  count: number,
  { checkout, preload, flags = [] }: SiteOptions = {},
): Promise<Site> {
  const servers = TestCluster.in(directoryUntilExit(), ['--busy-poll', '0', ...flags]);
  servers.command = checkout && join(checkout, 'bin/dqlited');
  if (preload !== undefined)
    servers.commandLine = (one) => ({
      ...daemonCommand({ ...one, preload }),
      startTimeoutMs: patienceMs,
    });
  await servers.populate(count);
  const client = await connectCluster({ servers: servers.addresses, timeoutMs: patienceMs });
  return {
    servers,
    client,
    meter: () => new Meter(() => servers.running.map(({ process }) => process)),
    async stop() {
      client.close();
      await servers.kill();
    },
  };
}

/** Calls `call` with the numbers from 0 to `count - 1`, with `atOnce` calls in flight. */
export async function forEach(
  count: number,
  atOnce: number,
  call: (number: number) => PromiseLike<unknown>,
): Promise<void> {
  let next = 0;
  const caller = async (): Promise<void> => {
    while (next < count) await call(next++);
  };
  await Promise.all(Array.from({ length: atOnce }, caller));
}

/** Lets two sides take turns, the baseline twice as a control, and prints their ratio. */
export async function compare(
  title: string,
  measured: Side,
  baseline: Side,
  rounds: number,
): Promise<void> {
  const entries = [measured, baseline, baseline].map((side) => ({ side, costs: [] as number[] }));
  for (let round = -warmUpRounds; round < rounds; round++) {
    for (const { side, costs } of round % 2 === 0 ? entries : entries.toReversed()) {
      const cost = await side();
      if (round >= 0) costs.push(cost);
    }
  }
  const [own = [], base = [], control = []] = entries.map(({ costs }) => costs);
  const times = `CPU ms ${medianAndRange(own)} beside ${medianAndRange(base)}`;
  print(`${title}: ${pairedRatio(own, base)}; control ${pairedRatio(control, base)}; ${times}`);
}

export function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
