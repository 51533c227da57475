import { cpuTimeUs, watchMemory } from '../machine/processes.ts';
import type { Surroundings } from '../machine/surroundings.ts';
import type { Kind } from '../systems/kinds.ts';
import { ThreeServers } from '../systems/three-servers.ts';
import { type LoadReport, prepareTables, runLoad } from '../traffic/load.ts';
import type { Cell } from './cells.ts';

/** One server's resource usage during a benchmark case. */
export interface ServerUse {
  readonly role: 'leader' | 'follower';
  readonly cpuUs: number;
  /** Resident memory before the first workload. */
  readonly idleBytes: number;
  /** Peak resident memory during this benchmark case. */
  readonly peakBytes: number;
}

/** One measurement of a benchmark case. */
export interface Sample extends Cell {
  /** Samples from the same round were measured close together, so they are comparable. */
  readonly round: number;
  readonly kind: string;
  readonly load: LoadReport;
  readonly servers: readonly ServerUse[];
}

/** What to measure, and how. */
export interface Measuring {
  readonly cells: readonly Cell[];
  readonly rounds: number;
  readonly seconds: number;
  /** How long each workload runs as a warm-up, before the first measurement. */
  readonly warmUpSeconds: number;
  readonly onSample: (sample: Sample) => void;
}

/**
 * Measures two or more kinds of server with all their clusters running at once. The kinds alternate
 * within each benchmark case, so that every sample is paired with one taken at nearly the same
 * time. This keeps the ratios reliable even on a busy machine.
 */
export async function measureInTurns(
  kinds: readonly Kind[],
  newSurroundings: () => Promise<Surroundings>,
  measuring: Measuring,
): Promise<Sample[]> {
  const samples: Sample[] = [];
  const clusters: { kind: Kind; cluster: ThreeServers; idle: readonly number[] }[] = [];
  const all: Surroundings[] = [];
  try {
    for (const kind of kinds) {
      const surroundings = await newSurroundings();
      all.push(surroundings);
      const cluster = await ThreeServers.start(kind, surroundings);
      clusters.push({ kind, cluster, idle: cluster.servers.map((one) => one.residentBytes()) });
      await prepareTables(cluster);
    }
    for (const { cluster } of clusters) await warmUp(cluster, measuring);
    for (const cell of measuring.cells) {
      for (let round = 0; round < measuring.rounds; round++) {
        for (const one of round % 2 === 0 ? clusters : clusters.toReversed()) {
          const measured = await measureCell(one.cluster, cell, measuring.seconds * 1000, one.idle);
          const sample = { round, kind: one.kind.name, ...cell, ...measured };
          measuring.onSample(sample);
          samples.push(sample);
        }
      }
    }
    return samples;
  } finally {
    await Promise.all(clusters.map(({ cluster }) => cluster.stop()));
    await Promise.all(all.map((surroundings) => surroundings.close()));
  }
}

const warmUpConnections = 16;

/** Runs each workload briefly, so that the JIT compiles the server's code. */
async function warmUp(
  cluster: ThreeServers,
  { cells, warmUpSeconds }: Pick<Measuring, 'cells' | 'warmUpSeconds'>,
): Promise<void> {
  if (warmUpSeconds === 0) return;
  for (const workload of new Set(cells.map((cell) => cell.workload))) {
    const cell = { workload, connections: warmUpConnections };
    await runLoad(cluster, cell, warmUpSeconds * 1000);
  }
}

/**
 * Measures one benchmark case after a short warm-up.
 * @param idle each server's resident memory before the first workload
 */
async function measureCell(
  cluster: ThreeServers,
  cell: Cell,
  durationMs: number,
  idle: readonly number[],
): Promise<Pick<Sample, 'load' | 'servers'>> {
  const { addresses, servers } = cluster;
  await runLoad(cluster, cell, Math.round(durationMs / 5));
  const used = () => servers.map(({ processId }) => cpuTimeUs(processId));
  let before: readonly number[] = [];
  const peaksOf = watchMemory(servers.map((server) => () => server.residentBytes()));
  const load = await runLoad(cluster, cell, durationMs, () => {
    before = used();
  });
  const after = used();
  const peaks = peaksOf();
  const leader = await cluster.leader();
  return {
    load,
    servers: addresses.map((address, i) => ({
      role: address === leader ? 'leader' : 'follower',
      cpuUs: (after[i] ?? 0) - (before[i] ?? 0),
      idleBytes: idle[i] ?? 0,
      peakBytes: peaks[i] ?? 0,
    })),
  };
}
