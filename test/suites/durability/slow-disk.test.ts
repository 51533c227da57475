// Plan: long

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { askControl } from '../../../src/observe/control.ts';
import type { Status } from '../../../src/observe/status.ts';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { InjectedDaemon, noStrace } from '../../support/injected-daemon.ts';
import { lastingPort } from '../../support/server-process.ts';
import { NoResponse, SqlConnection, WireFailure } from '../../support/sql-connection.ts';
import { until } from '../../support/until.ts';

t.setTimeout(240_000);

/** The minimum delay of each durable log write on a slow disk. */
const minDelayMs = 100;
const writers = 8;

interface Server {
  readonly id: bigint;
  readonly port: number;
  readonly directory: string;
}

/**
 * Returns an strace injection that makes log writes at least 20 times as slow as this machine's
 * disk. A server judges its disk by comparison with the others, so no fixed delay suits every
 * machine.
 */
async function slowWrites(t: Test): Promise<string> {
  const path = join(await temporaryDirectory(t), 'probe');
  const samples = Array.from({ length: 9 }, () => {
    // Use the wall clock, because strace delays in real time. The median discards any jump.
    const beganAt = Date.now();
    writeFileSync(path, Buffer.alloc(4096), { flush: true });
    return Date.now() - beganAt;
  });
  const medianMs = samples.sort((a, b) => a - b)[4] ?? 0;
  return `pwritev2:delay_enter=${1000 * Math.max(minDelayMs, 20 * medianMs)}`;
}

/**
 * Starts three voters with a table `t`, and the first as leader. `slow` is the id of the server
 * with a slow disk.
 */
async function threeServers(t: Test, slow: number, flags: readonly string[]): Promise<Server[]> {
  const servers: Server[] = [];
  for (let id = 1; id <= 3; id++) {
    const [directory, port] = [await temporaryDirectory(t), await lastingPort()];
    const first = servers[0];
    const joining = first === undefined ? [] : ['--join', `127.0.0.1:${first.port}`];
    const all = [...flags, '--disk-backend', id === slow ? 'thread' : 'auto', ...joining];
    const options = { directory, port, id, flags: all };
    if (id === slow) {
      const daemon = new InjectedDaemon(options, await slowWrites(t));
      t.teardown(() => daemon.kill());
      await Promise.race([daemon.ready, daemon.ended]);
    } else {
      const daemon = await startDaemon(options);
      t.teardown(() => daemon.kill());
    }
    servers.push({ id: BigInt(id), port, directory });
    // Create the table before the others join, because a slow leader may hand over at any time.
    if (first === undefined) await createTable(servers[0] as Server);
  }
  const members = async () => (await statusOf(servers[0] as Server)).servers;
  const isFormed = async () =>
    (await members()).filter(({ role }) => role === 'voter').length === 3;
  await until(isFormed, () => 'all three servers are voters');
  return servers;
}

function statusOf({ directory }: Server): Promise<Status> {
  return askControl(directory, 'status', 10_000);
}

/** Returns the leader, if it is ready for clients. */
async function leaderOf(servers: readonly Server[]): Promise<Server | undefined> {
  for (const server of servers) {
    const { ready, state } = await statusOf(server);
    if (state === 'leader' && ready) return server;
  }
  return undefined;
}

/** Counts the inserted rows. */
interface Rows {
  acknowledged: number;
  /** Inserts that got no response, and may or may not be stored. */
  unknown: number;
}

/** Inserts rows over several connections to the leader, as long as `goOn` returns true. */
async function load(servers: readonly Server[], rows: Rows, goOn: () => boolean): Promise<void> {
  const writer = async (): Promise<void> => {
    while (goOn()) {
      const leader = await leaderOf(servers);
      if (leader === undefined) continue;
      let sent = false;
      try {
        const connection = await SqlConnection.open(leader.port, 'app');
        while (goOn()) {
          sent = true;
          await connection.exec('INSERT INTO t (body) VALUES (randomblob(500))');
          sent = false;
          rows.acknowledged++;
        }
        connection.close();
      } catch (error) {
        if (!(error instanceof WireFailure || error instanceof NoResponse)) throw error;
        // Error 10250 ("not leader") guarantees that the insert was not executed. After any other
        // error, its outcome is unknown.
        if (sent && !(error instanceof WireFailure && error.code === 10250)) rows.unknown++;
      }
    }
  };
  await Promise.all(Array.from({ length: writers }, writer));
}

/** Inserts rows for about `ms` milliseconds. Returns the rows per second. */
async function rate(servers: readonly Server[], rows: Rows, ms: number): Promise<number> {
  const [before, startedAt] = [rows.acknowledged, performance.now()];
  await load(servers, rows, () => performance.now() < startedAt + ms);
  return ((rows.acknowledged - before) * 1000) / (performance.now() - startedAt);
}

async function createTable(server: Server): Promise<void> {
  const connection = await SqlConnection.open(server.port, 'app');
  await connection.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, body BLOB)');
  connection.close();
}

async function countRows(servers: readonly Server[]): Promise<number> {
  const leader = await leaderOf(servers);
  if (leader === undefined) throw new Error('there is no leader');
  const connection = await SqlConnection.open(leader.port, 'app');
  const rows = await connection.query('SELECT count(*) FROM t');
  connection.close();
  return Number(rows[0]?.[0]);
}

t.test('a leader with a slow disk hands leadership over', { skip: noStrace }, async (t) => {
  const servers = await threeServers(t, 1, ['--slow-disk-handover', '1000']);
  const [slow] = servers as [Server];
  const rows: Rows = { acknowledged: 0, unknown: 0 };
  let moved = false;
  const hasMoved = async () => ((await leaderOf(servers)) ?? slow).id !== slow.id;
  const watching = until(hasMoved, () => 'another server leads').finally(() => {
    moved = true;
  });
  await Promise.all([watching, load(servers, rows, () => !moved)]);
  const successor = (await leaderOf(servers)) as Server;
  const { id } = successor;
  t.not(id, slow.id);

  const { term } = await statusOf(successor);
  const perSecond = await rate(servers, rows, 3000);
  t.match(await statusOf(slow), { term, leader: { id } }, 'the new leader stays the leader');
  const found = await countRows(servers);
  t.ok(found >= rows.acknowledged && found <= rows.acknowledged + rows.unknown, `${found} rows`);
  t.comment(`${JSON.stringify(rows)}; afterwards ${Math.round(perSecond)} rows/s`);
});

t.test(
  'a follower with a slow disk causes no election and no lost responses',
  { skip: noStrace },
  async (t) => {
    const servers = await threeServers(t, 3, []);
    const [leader] = servers as [Server];
    const rows: Rows = { acknowledged: 0, unknown: 0 };
    t.comment(`${Math.round(await rate(servers, rows, 3000))} rows/s`);
    t.match(await statusOf(leader), { state: 'leader' }, 'the leader has not changed');
    t.equal(await countRows(servers), rows.acknowledged);
    t.equal(rows.unknown, 0);
  },
);
