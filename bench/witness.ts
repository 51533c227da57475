/**
 * Runs two servers and a witness with a large database. Each is killed in turn under write load,
 * once the previous one has caught up. Prints the lost writes, the longest write stall, and the
 * witness's peak memory.
 *
 * `node --import=tsx bench/witness.ts [MIB=1024] [ROUNDS=10]`
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { connect } from '../src/client/index.ts';
import { askControl } from '../src/observe/control.ts';
import { allWell } from '../test/support/acknowledgements.ts';
import { directoryUntilExit, startDaemon } from '../test/support/daemon.ts';
import { Load } from '../test/support/load.ts';
import { lastingPort, type ServerProcess } from '../test/support/server-process.ts';
import { until } from '../test/support/until.ts';

const [mebibytes = 1024, rounds = 10] = process.argv.slice(2).map(Number);
const witnessIndex = 2;
const rowBytes = 32 * 1024;
const rowsAWrite = 32;
const rows = (mebibytes * 2 ** 20) / rowBytes;

const base = directoryUntilExit();
const ports = [await lastingPort(), await lastingPort(), await lastingPort()];
const addresses = ports.map((port) => `127.0.0.1:${port}`);
const directoryOf = (at: number): string => join(base, String(at));
const statusOf = (at: number) => askControl(directoryOf(at), 'status', 60_000);
const say = (line: string): void => void process.stdout.write(`${line}\n`);

function start(at: number): Promise<ServerProcess> {
  const flags = ['--cluster', addresses.join(), ...(at === witnessIndex ? ['--witness'] : [])];
  const port = ports[at] as number;
  return startDaemon({ id: 'generated', directory: directoryOf(at), port, flags });
}

/** Returns the peak resident memory of the current witness process. */
function witnessMegabytes(): number {
  const status = readFileSync(`/proc/${servers[witnessIndex]?.processId}/status`, 'utf8');
  return Math.round((Number(/VmHWM:\s+(\d+) kB/.exec(status)?.[1]) * 1024) / 1e6);
}

async function caughtUp(at: number): Promise<void> {
  const all = await Promise.all([0, 1, 2].map(statusOf));
  const wanted = Math.max(...all.map(({ commitIndex }) => commitIndex));
  await until(
    async () => (await statusOf(at)).appliedIndex >= wanted,
    () => `server ${at} catches up`,
    10,
  );
}

const servers = await Promise.all([0, 1, 2].map(start));
const database = await connect({ servers: addresses, database: 'large', timeoutMs: 120_000 });
await database.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
for (let filled = 0; filled < rows; filled += rowsAWrite) {
  await database.exec(
    `WITH RECURSIVE c(x) AS (VALUES (1) UNION ALL SELECT x + 1 FROM c WHERE x < ${rowsAWrite})
     INSERT INTO t (v) SELECT randomblob(${rowBytes}) FROM c`,
  );
}
for (const at of [0, 1, 2]) await caughtUp(at);
const memory = [witnessMegabytes()];
say(
  `${mebibytes} MiB written after ${Math.round(performance.now() / 1000)} s; witness ${memory} MB`,
);

const load = await Load.start(addresses);
load.isPaced = false;
let isWriting = true;
const changing = (async () => {
  while (isWriting) {
    const id = 1 + Math.floor(Math.random() * rows);
    const update = `UPDATE t SET v = randomblob(${rowBytes}) WHERE id = ?`;
    await database.exec(update, [id]).catch(() => {});
  }
})();
for (let round = 0; round < rounds; round++) {
  for (const at of [0, 1, 2]) {
    if (at === witnessIndex) memory.push(witnessMegabytes());
    await servers[at]?.kill();
    // Wait for 50 more writes. The first few responses may have been in flight before the kill, and
    // do not prove that writes have resumed.
    await load.more(50);
    servers[at] = await start(at);
    await caughtUp(at);
  }
}
memory.push(witnessMegabytes());
isWriting = false;
await Promise.all([changing, load.stop()]);

const outcome = await load.check();
const { acknowledged } = load;
const longestMs = load.longestPauseMs(acknowledged[0]?.endedAt ?? 0, acknowledged.at(-1)?.endedAt);
say(`${3 * rounds} kills, ${acknowledged.length} acknowledged writes: ${JSON.stringify(outcome)}`);
say(`longest time without a write: ${longestMs} ms`);
say(`largest memory of the witness: ${Math.max(...memory)} MB (${memory.join(' ')})`);
process.exit(isDeepStrictEqual(outcome, allWell) ? 0 : 1);
