import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { Conditions } from '../comparison/cells.ts';
import { number, table } from '../comparison/table.ts';
import type { RunningCluster } from '../systems/contestant.ts';
import { deviceCounters } from './meters.ts';

/** Disks and a network, and the cells that are measured on them by default. */
export interface Hardware extends Conditions {
  readonly cells: readonly string[];
}

/** `realistic` resembles rented machines in neighboring zones. On `loopback`, only CPU time counts. */
export const hardwareKinds = {
  realistic: {
    syncDelayMs: 1,
    networkDelayMs: 0.25,
    cells: ['insert@1', 'insert@8', 'insert@64', 'mix@16', 'transfer@16', 'signup@16'],
  },
  loopback: {
    syncDelayMs: 0,
    networkDelayMs: 0,
    cells: ['page@1', 'page@64', 'report@4', 'insert@64'],
  },
} as const satisfies Record<string, Hardware>;

/** What a cluster's slow disks and its slow network have done so far, summed over its servers. */
export interface HardwareUse {
  readonly flushes: number;
  readonly flushMs: number;
  readonly packets: number;
}

/** What the commits of a single client have met with. */
export interface Probe {
  readonly system: string;
  /** The median latency. */
  readonly commitMs: number;
  readonly flushesPerCommit: number;
  /** The mean duration of a flush. */
  readonly flushMs: number;
  readonly packetsPerCommit: number;
  /** The shortest round trip that TCP has seen between two servers. */
  readonly roundTripMs: number;
}

/** Reads the kernel's counters, which do not depend on how a server writes and sends. */
export function hardwareUse(cluster: RunningCluster, directories: readonly string[]): HardwareUse {
  const sum = (values: readonly number[]): number => values.reduce((all, one) => all + one, 0);
  const disks = directories.map(deviceCounters);
  const received = cluster.servers.map(({ processId }) => {
    const devices = readFileSync(`/proc/${processId}/net/dev`, 'utf8');
    return Number(/^\s*wire:\s*\d+\s+(\d+)/m.exec(devices)?.[1] ?? 0);
  });
  return {
    flushes: sum(disks.map((disk) => disk?.flushes ?? 0)),
    flushMs: sum(disks.map((disk) => disk?.flushMs ?? 0)),
    packets: sum(received),
  };
}

/** Returns the shortest round trip on any TCP connection of the first server with another server. */
export function shortestRoundTripMs({ addresses, servers }: RunningCluster): number {
  const peers = addresses.slice(1).map((address) => `dst ${address.split(':')[0]}`);
  const inside = ['--net', '--target', String(servers[0]?.processId)];
  const args = [...inside, 'ss', '--tcp', '--info', '--numeric', peers.join(' or ')];
  const sockets = execFileSync('nsenter', args, { encoding: 'utf8' });
  const times = [...sockets.matchAll(/minrtt:([\d.]+)/g)].map(([, ms]) => Number(ms));
  return times.length === 0 ? Number.NaN : Math.min(...times);
}

/**
 * Checks that a system's commits wait for the slow disks and the slow network. At the least, a commit
 * is flushed on two servers, and takes one round trip and one flush.
 * @throws Error if the system escapes a delay
 */
export function verifyDelays(probe: Probe, { networkDelayMs, syncDelayMs }: Conditions): void {
  const least = {
    flushesPerCommit: 2,
    flushMs: syncDelayMs,
    packetsPerCommit: 2,
    roundTripMs: 2 * networkDelayMs,
    commitMs: syncDelayMs + 2 * networkDelayMs,
  };
  for (const [name, minimum] of Object.entries(least)) {
    const found = probe[name as keyof typeof least];
    if (found >= minimum) continue;
    throw new Error(
      `the delays do not apply to ${probe.system}: ${name} is ${number(found)}, and must be at least ${minimum}`,
    );
  }
}

/** Formats the probes as a Markdown table. */
export function probeTable(probes: readonly Probe[]): string {
  const head = ['', 'a flush', 'a round trip', 'flushes per commit', "one client's commit"];
  const rows = probes.map(({ commitMs, flushesPerCommit, flushMs, roundTripMs, system }) => [
    system,
    `${number(flushMs)} ms`,
    `${number(roundTripMs)} ms`,
    number(flushesPerCommit),
    `${number(commitMs)} ms`,
  ]);
  return table([head, ...rows]);
}
