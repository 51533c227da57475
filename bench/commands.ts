/**
 * Measures a short command relative to `node -e 0`, and `dqlited dump` over TLS relative to an earlier
 * version. Each round runs the baseline before and after, which gives the control.
 *
 * Usage: node --import=tsx bench/commands.ts --before COMMIT [--megabytes N] [--rounds N]
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { TestAuthority } from '../test/support/certificates.ts';
import { directoryUntilExit, startDaemon } from '../test/support/daemon.ts';
import type { ServerProcess } from '../test/support/server-process.ts';
import { table } from './lib/comparison/table.ts';
import { buildIn } from './lib/regress/builds.ts';
import { Meter } from './lib/regress/meter.ts';
import { medianAndRange } from './lib/shop/report.ts';
import { sqliteFile } from './lib/systems/import.ts';
import { checkoutOf } from './lib/systems/kinds.ts';

const { values: options } = parseArgs({
  options: {
    before: { type: 'string' },
    megabytes: { type: 'string', default: '1000' },
    rounds: { type: 'string', default: '3' },
  },
});
if (options.before === undefined) throw new Error('name the earlier version with --before');
const startRounds = 40;
const directory = directoryUntilExit();
// With extra certificates, Node.js takes much longer to start.
// biome-ignore lint/style/noProcessEnv: the commands inherit the rest of the environment
const { NODE_EXTRA_CA_CERTS: _, ...env } = process.env;

function secondsOf([command = '', ...args]: readonly string[]): number {
  const startedAt = performance.now();
  execFileSync(command, args, { cwd: directory, env, stdio: 'pipe' });
  return (performance.now() - startedAt) / 1000;
}

/** Returns the table's row for a job, after one run of each side that is not counted. */
function compare(
  name: string,
  count: number,
  ours: () => number,
  baseline: () => number,
): string[] {
  ours();
  let before = baseline();
  const rounds = Array.from({ length: count }, () => {
    const [seconds, after] = [ours(), baseline()];
    const round = [1000 * seconds, 1000 * after, (before + after) / 2 / seconds, before / after];
    before = after;
    return round;
  });
  return [name, ...[0, 1, 2, 3].map((at) => medianAndRange(rounds.map((one) => one[at] ?? 0)))];
}

const servers: ServerProcess[] = [];
async function serve(command: string, flags: readonly string[]): Promise<string[]> {
  const data = mkdtempSync(join(directory, 'data-'));
  const server = await startDaemon({ command, directory: data, flags });
  servers.push(server);
  return ['--servers', server.address];
}

const { program } = buildIn(join(import.meta.dirname, '..'));
const rows = [['', 'ms', "the baseline's ms", 'relative speed', 'control']];
try {
  execFileSync(join(import.meta.dirname, '../bin/dqlited'), ['--version']);
  const select = [program, 'sql', ...(await serve(program, [])), 'app', 'SELECT 1'];
  const empty = () => secondsOf(['node', '-e', '0']);
  rows.push(compare('SELECT 1; node -e 0', startRounds, () => secondsOf(select), empty));

  const authority = await TestAuthority.create(directory);
  const [server, client] = [await authority.issue('s', true), await authority.issue('c', false)];
  const file = sqliteFile(directory, Number(options.megabytes));
  /** Loads the file into a new server, and returns a function that times a dump. */
  const dumpWith = async (command: string): Promise<() => number> => {
    const flags = [...(await serve(command, server.flags)), ...client.flags];
    secondsOf([command, 'import', ...flags, 'app', file, '--skip-check']);
    return () => {
      const seconds = secondsOf([command, 'dump', ...flags, 'app', 'dump.db']);
      rmSync(join(directory, 'dump.db'));
      return seconds;
    };
  };
  const ours = await dumpWith(program);
  const earlier = await dumpWith(buildIn(checkoutOf(options.before)).program);
  // Each call waits at most a second for the checkpoints that follow the imports.
  for (let i = 0; i < 20; i++) await new Meter(() => servers).untilQuiet();
  const name = `dump of ${Math.round(statSync(file).size / 1e6)} MB; the earlier version`;
  rows.push(compare(name, Number(options.rounds), ours, earlier));
} finally {
  await Promise.all(servers.map((one) => one.kill()));
}
process.stdout.write(table(rows));
