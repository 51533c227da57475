import { execFileSync } from 'node:child_process';
import { appendFileSync, chmodSync, existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { type ServerCommand, startServer } from '../../../test/support/server-process.ts';
import { until } from '../../../test/support/until.ts';
import type { Surroundings } from '../machine/surroundings.ts';
import { buildGo } from '../traffic/load.ts';
import { type Contestant, type Member, type RunningCluster, threeMembers } from './contestant.ts';

const load = join(import.meta.dirname, '../../bin/load-postgres');
/** Debian's packages install each PostgreSQL version in a subdirectory of this directory. */
const versions = '/usr/lib/postgresql';

/**
 * PostgreSQL's settings. `ANY 1` makes a commit wait for one of the two standbys, so that, as with
 * Raft, it is on disk on two of the three servers.
 */
const settings = [
  'synchronous_standby_names=ANY 1 (*)',
  'unix_socket_directories=',
  'shared_buffers=512MB',
];

/** Admits the clients and the standbys from the subnet of a delayed network. */
const access = 'host all all samenet trust\nhost replication all samenet trust\n';

/** PostgreSQL refuses to run as root. */
const isRoot = process.getuid?.() === 0;
const asOwner = isRoot ? ['setpriv', '--reuid=postgres', '--regid=postgres', '--clear-groups'] : [];

/**
 * Returns the newest installed PostgreSQL as a system under test, with a primary and two
 * synchronous standbys.
 * @throws Error if PostgreSQL is not installed
 */
export function postgres(): Contestant {
  const { version } = installation();
  buildGo(load, ['-modfile=postgres.mod', '-tags', 'postgres', '.']);
  return { name: `PostgreSQL ${version}`, load, start: startPostgres };
}

function installation(): { version: number; programs: string } {
  const version = Math.max(...(existsSync(versions) ? readdirSync(versions) : []).map(Number));
  const programs = join(versions, String(version), 'bin');
  if (!existsSync(join(programs, 'initdb'))) throw new Error('run: apt install postgresql');
  return { version, programs };
}

/** Starts the primary and its standbys. */
export async function startPostgres(surroundings: Surroundings): Promise<RunningCluster> {
  const { programs } = installation();
  const members = await threeMembers(surroundings);
  const run = (program: string, ...args: string[]): string =>
    execFileSync('env', [...asOwner, join(programs, program), ...args], {
      cwd: '/',
      encoding: 'utf8',
      stdio: 'pipe',
    });
  const addresses = members.map(({ address }) => address);
  const [primary = ''] = addresses;
  const url = `postgres://bench@${primary}/postgres`;
  const commands = members.map((one) => surroundings.inside(one.id, commandOf(programs, one)));
  const servers: RunningCluster['servers'] = [];
  const stop = async (): Promise<void> =>
    void (await Promise.all(servers.map((one) => one.stop())));
  const hasStandbys = (count: number): boolean => {
    const sql = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'";
    try {
      return Number(run('psql', '-Atc', sql, url)) === count;
    } catch {
      return false;
    }
  };
  try {
    for (const [standbys, { directory }] of members.entries()) {
      if (isRoot) giveToPostgres(directory);
      chmodSync(directory, 0o700);
      if (standbys === 0) {
        run('initdb', '--no-sync', '--auth=trust', '--locale=C', '-U', 'bench', directory);
        appendFileSync(join(directory, 'pg_hba.conf'), access);
      } else {
        run('pg_basebackup', '--no-sync', '--checkpoint=fast', '-R', '-d', url, '-D', directory);
      }
      servers.push(await startServer(commands[standbys] as ServerCommand));
      await until(
        () => hasStandbys(standbys),
        () => `PostgreSQL does not start: ${servers.at(-1)?.log()}`,
      );
    }
  } catch (error) {
    await stop();
    throw error;
  }
  return { addresses, commands, servers, leader: async () => primary, stop };
}

function giveToPostgres(directory: string): void {
  // Let the `postgres` user reach its data directory. By default, other users cannot enter the
  // benchmark's temporary directory.
  chmodSync(join(directory, '../..'), 0o711);
  execFileSync('chown', ['postgres:', directory]);
}

function commandOf(programs: string, { directory, host, port }: Member): ServerCommand {
  const options = [...settings, `listen_addresses=${host}`, `port=${port}`].flatMap((one) => [
    '-c',
    one,
  ]);
  const server = [...asOwner, join(programs, 'postgres'), '-D', directory, ...options];
  // The benchmark waits for a line on stdout to tell that a server has started. PostgreSQL prints
  // nothing there, so a shell prints "started" before it runs the server.
  const args = ['-c', 'cd /; echo started; exec "$@"', 'sh', ...server];
  return { command: 'sh', args, port, ready: 'started' };
}
