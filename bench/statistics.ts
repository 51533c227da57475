/**
 * Measures what the statement statistics add to the CPU time of a point read. Three servers take
 * turns: one without statistics, a second one without them as the control, and one with them.
 *
 * Usage: node --import=tsx bench/statistics.ts [--starts N] [--rounds N] [--reads N]
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { startDaemon } from '../test/support/daemon.ts';
import { SqlConnection } from '../test/support/sql-connection.ts';
import { ask } from '../test/support/web-client.ts';
import { request } from '../test/support/wire.ts';
import { preciseCpuTimeUs } from './lib/machine/processes.ts';

const { values } = parseArgs({
  options: {
    starts: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '16' },
    reads: { type: 'string', default: '5000' },
  },
});
const rowCount = 10_000;
const connectionCount = 16;
const pointRead = 'SELECT v FROM t WHERE id = ?';
const workloads: Readonly<Record<string, (id: number) => Buffer>> = {
  prepared: (id) => request.query(0, [BigInt(id)]),
  'text with a parameter': (id) => request.querySql(pointRead, [BigInt(id)]),
  'text with a literal': (id) => request.querySql(pointRead.replace('?', String(id))),
};

async function startServer(hasStatistics: boolean) {
  const directory = mkdtempSync(join(tmpdir(), 'dqlited-statistics-'));
  // Busy polling would count idle time as CPU time.
  const flags = ['--busy-poll', '0', ...(hasStatistics ? [] : ['--max-statistics-memory', '0'])];
  const server = await startDaemon({ directory, flags });
  const open = (): Promise<SqlConnection> => SqlConnection.open(server.port, 'bench');
  const connections = await Promise.all(Array.from({ length: connectionCount }, open));
  await connections[0]?.exec(`CREATE TABLE t (id INTEGER PRIMARY KEY, v);
    INSERT INTO t SELECT value, hex(randomblob(50)) FROM generate_series(1, ${rowCount})`);
  for (const connection of connections) await connection.call(request.prepare(pointRead));
  const { processId } = JSON.parse((await ask(`http://${server.address}/api/status`)).body);
  return {
    /** Returns the server's CPU time per read, in microseconds. */
    async measure(make: (id: number) => Buffer): Promise<number> {
      const reads = Number(values.reads);
      const before = preciseCpuTimeUs(processId);
      let sent = 0;
      await Promise.all(
        connections.map(async (connection) => {
          while (sent < reads) await connection.call(make(((sent++ * 7919) % rowCount) + 1));
        }),
      );
      return (preciseCpuTimeUs(processId) - before) / reads;
    },
    async stop(): Promise<void> {
      for (const connection of connections) connection.close();
      await server.kill();
      rmSync(directory, { recursive: true });
    },
  };
}

/** For each workload, the rounds as [without, control, with]. */
const results = new Map<string, number[][]>(Object.keys(workloads).map((name) => [name, []]));
// Restart the servers several times, because each process gets slightly different machine code.
for (let start = 0; start < Number(values.starts); start++) {
  const servers = await Promise.all([false, false, true].map(startServer));
  try {
    for (const [name, make] of Object.entries(workloads)) {
      for (let round = -3; round < Number(values.rounds); round++) {
        const times: number[] = [];
        for (let turn = 0; turn < servers.length; turn++) {
          const index = (turn + round + 3) % servers.length;
          times[index] = (await servers[index]?.measure(make)) ?? 0;
        }
        if (round >= 0) results.get(name)?.push(times);
      }
    }
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
}

function median(numbers: number[]): number {
  return numbers.sort((a, b) => a - b)[numbers.length >> 1] ?? Number.NaN;
}

for (const [name, rounds] of results) {
  const percent = (index: number): string =>
    (100 * (median(rounds.map((times) => (times[index] ?? 0) / (times[0] ?? 0))) - 1)).toFixed(1);
  const without = median(rounds.map(([time = 0]) => time)).toFixed(2);
  process.stdout.write(
    `${name.padEnd(22)} ${without} us; statistics add ${percent(2)} %, control ${percent(1)} %\n`,
  );
}
