/**
 * Measures the peak resident memory (VmHWM) of three servers with --memory-limit during an import,
 * an UPDATE of every row and a catch-up by snapshot. Exits with status 1 if a server reaches the
 * limit.
 *
 * Usage: node --import=tsx bench/memory-limit.ts DIR [--megabytes N] [--limit SIZE]
 *
 * DIR must be empty. It grows to as much as twenty times the database's size, and is removed at the
 * end.
 */
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { loadConfig } from '../src/settings/config.ts';
import { runUnderMemoryLimit } from '../test/suites/durability/memory-limit.ts';

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    megabytes: { type: 'string', default: '1000' },
    limit: { type: 'string', default: '512MiB' },
  },
});
const [directory] = positionals;
if (directory === undefined || (existsSync(directory) && readdirSync(directory).length > 0)) {
  throw new Error('name an empty directory for the data');
}
const { memoryLimit = 0 } = loadConfig({ memoryLimit: values.limit }, {});

await runUnderMemoryLimit({
  directory,
  megabytes: Number(values.megabytes),
  limit: values.limit,
  onStep(name, seconds, peakBytes) {
    const peaks = peakBytes.map((bytes) => (bytes / 1024 ** 2).toFixed(0)).join(', ');
    process.stdout.write(`${name}: ${peaks} MiB (${seconds.toFixed(0)} s)\n`);
    if (Math.max(...peakBytes) >= memoryLimit) process.exitCode = 1;
  },
});
rmSync(directory, { recursive: true });
