/**
 * Measures what the number of tenants costs. bench/README.md explains the parts. The servers
 * run on the Node.js that runs this program.
 *
 *   node --import=tsx bench/many-tenants.ts [sign-up] [spread] [full-load] [footprint] [cluster]
 *     [one-server] [--before COMMIT] [--spread 150,2000] [--tenants 100000] [--few 1000]
 *     [--rounds 7] [--memory 256MiB] [--rest 120]
 */
import { delimiter, dirname } from 'node:path';
import { parseArgs } from 'node:util';
import { measureCluster, measureOneServer } from './lib/many-tenants/cluster.ts';
import { measureFootprint } from './lib/many-tenants/footprint.ts';
import { compareSignUps } from './lib/many-tenants/sign-up.ts';
import { compareFullLoad, compareSpread } from './lib/many-tenants/spread.ts';
import { checkoutOf } from './lib/systems/kinds.ts';

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    /** A commit or checkout. The default is release 0.8.0. */
    before: { type: 'string', default: 'ac6172fd' },
    spread: { type: 'string', default: '150,2000' },
    tenants: { type: 'string', default: '100000' },
    few: { type: 'string', default: '1000' },
    rounds: { type: 'string', default: '7' },
    memory: { type: 'string' },
    /** In seconds. */
    rest: { type: 'string', default: '120' },
  },
});
const rounds = Number(values.rounds);
const { memory } = values;
const sizes = { tenants: Number(values.tenants), memory, restMs: Number(values.rest) * 1000 };
const parts: Readonly<Record<string, () => Promise<void>>> = {
  'sign-up': () => compareSignUps(checkoutOf(values.before), rounds),
  spread: () => compareSpread(values.spread.split(',').map(Number), rounds),
  'full-load': () =>
    compareFullLoad(checkoutOf(values.before), values.spread.split(',').map(Number), rounds),
  footprint: measureFootprint,
  cluster: () => measureCluster(sizes, Number(values.few), rounds),
  'one-server': () => measureOneServer(sizes),
};

// Exiting kills the servers and removes their files.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
const { env } = process;
env.PATH = `${dirname(process.execPath)}${delimiter}${env.PATH}`;
for (const name of positionals.length > 0 ? positionals : Object.keys(parts)) {
  const part = parts[name];
  if (part === undefined) throw new Error(`the parts are ${Object.keys(parts).join(', ')}`);
  await part();
}
