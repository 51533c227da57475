/**
 * Imports a database and rewrites all of it with UPDATE, CREATE INDEX and VACUUM, while killing
 * servers. Checks that each statement is atomic.
 *
 * Usage: node --import=tsx bench/whole-tables.ts DIR [--megabytes N] [--memory SIZE] [--servers N]
 * [--kills N] [--seed N]
 *
 * DIR must be empty. It grows to as much as six times the database's size per server, and is
 * removed at the end.
 */
import { rmSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { changeWholeTables } from '../test/suites/durability/whole-tables.ts';
import { table } from './lib/comparison/table.ts';

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    megabytes: { type: 'string', default: '5000' },
    memory: { type: 'string', default: '1GiB' },
    servers: { type: 'string', default: '1' },
    kills: { type: 'string', default: '3' },
    seed: { type: 'string', default: '1' },
  },
});
const [directory] = positionals;
if (directory === undefined) throw new Error('name a directory for the data');

const figures = await changeWholeTables({
  directory,
  megabytes: Number(values.megabytes),
  memory: values.memory,
  servers: Number(values.servers),
  kills: Number(values.kills),
  seed: Number(values.seed),
  progress: (line) => process.stderr.write(`${new Date().toISOString().slice(11, 19)} ${line}\n`),
});
rmSync(directory, { recursive: true });

const megabytes = (bytes: number): string => (bytes / 1e6).toFixed(0);
const rows = figures.map((one) => [
  one.name,
  one.seconds.toFixed(0),
  ...[megabytes(one.memoryBytes), megabytes(one.diskBytes)],
  ...[one.readMs.toFixed(0), one.insertMs.toFixed(0)],
  `${one.happened} of ${one.startMs.length}`,
  one.startMs.map((ms) => (ms / 1000).toFixed(1)).join(', '),
]);
const head = [
  ...[
    'statement',
    'seconds',
    'MB of memory',
    'MB of disk',
    'longest read (ms)',
    'longest insert (ms)',
  ],
  ...['happened when killed', 'seconds until the next write'],
];
process.stdout.write(`${table([head, ...rows])}\n`);
