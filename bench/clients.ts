/**
 * Compares the TypeScript client with go-dqlite. Each runs in one process and sends the same
 * operations to the same three servers, at 1, 16 and 64 connections.
 *
 * Usage: node --import=tsx bench/clients.ts [--rounds N] [--seconds N] [--cells insert@1,read@64]
 */
import { chmodSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { build } from 'esbuild';
import { type Cell, nameOf } from './comparison/cells.ts';
import { spreadOf, titleOf } from './comparison/report.ts';
import { number, table } from './comparison/table.ts';
import { surroundingsFor } from './machine/surroundings.ts';
import { ourKind } from './systems/kinds.ts';
import { ThreeServers } from './systems/three-servers.ts';
import { buildLoad, type LoadReport, prepareTables, runLoad } from './traffic/load.ts';

const cells: readonly Cell[] = (['read', 'insert'] as const).flatMap((workload) =>
  [1, 16, 64].map((connections) => ({ workload, connections })),
);
/**
 * The warm-up lasts this many rounds. It is needed because a server is slower during its first
 * seconds.
 */
const warmUp = 2;

/** Bundles the client with esbuild, so that it is measured in the same form as it is published. */
async function buildNodeLoad(): Promise<string> {
  const outfile = join(import.meta.dirname, 'bin/load-node.mjs');
  await build({
    entryPoints: [join(import.meta.dirname, 'traffic/node-load.ts')],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node20.19',
    banner: { js: '#!/usr/bin/env node' },
    logLevel: 'warning',
  });
  chmodSync(outfile, 0o755);
  return outfile;
}

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '10' },
    cells: { type: 'string', default: cells.map(nameOf).join() },
  },
});
const [rounds, ms] = [Number(values.rounds), Number(values.seconds) * 1000];
buildLoad();
const nodeLoad = await buildNodeLoad();
const results = join(import.meta.dirname, 'results');
mkdirSync(results, { recursive: true });
const surroundings = await surroundingsFor({ syncDelayMs: 0, networkDelayMs: 0 }, results);
const servers = await ThreeServers.start(ourKind({}), surroundings);

async function measure(cell: Cell, program: string | undefined, forMs = ms): Promise<LoadReport> {
  const report = await runLoad(servers, cell, forMs, undefined, program);
  const [error] = Object.keys(report.errors);
  if (error !== undefined) throw new Error(`${nameOf(cell)}: ${error}`);
  return report;
}

const perSecond = ({ operations, seconds }: LoadReport) => operations / seconds;
const cpuUs = ({ clientCpuUs, operations }: LoadReport) => clientCpuUs / operations;

const rows: string[][] = [];
try {
  await prepareTables(servers);
  for (const cell of cells.filter((cell) => values.cells.split(',').includes(nameOf(cell)))) {
    const pairs: { go: LoadReport; node: LoadReport }[] = [];
    for (const program of [undefined, nodeLoad]) await measure(cell, program, warmUp * ms);
    for (let round = 0; round < rounds; round++) {
      // Alternate between the clients, so that drift in the machine's speed affects both equally.
      const go = await measure(cell, undefined);
      pairs.push({ go, node: await measure(cell, nodeLoad) });
    }
    const of = (figure: (report: LoadReport) => number) => {
      const ratio = spreadOf(pairs.map(({ go, node }) => figure(node) / figure(go)));
      const [go, node] = (['go', 'node'] as const).map(
        (name) => spreadOf(pairs.map((pair) => figure(pair[name]))).median,
      );
      const spread = `${ratio.median.toFixed(2)} (${ratio.min.toFixed(2)}-${ratio.max.toFixed(2)})`;
      return [number(node ?? 0), number(go ?? 0), spread];
    };
    rows.push([titleOf(cell), ...of(perSecond), ...of(cpuUs)]);
  }
} finally {
  await servers.stop();
  await surroundings.close();
}
const heads = ['Node /s', 'Go /s', 'ratio', 'Node CPU us', 'Go CPU us', 'ratio'];
process.stdout.write(`${table([['operation, connections', ...heads], ...rows])}\n`);
