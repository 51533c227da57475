// Plan: long

/**
 * Finds and reverses a wrong DELETE in the shop database, while clients write and the leader is
 * killed. It prints the time and peak memory of both commands, in a large shop first for a tenth of
 * the rows. For the published figures, run this on an idle machine:
 *
 * `UNDO_ORDERS=1000000 UNDO_DELETED=100000 node --import=tsx test/undo/shop.test.ts`
 */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import t from 'tap';
import { shopFile, shopSize } from '../../bench/lib/shop/database.ts';
import { findArchives } from '../../src/archive/format/find-archive.ts';
import { connect } from '../../src/client/database.ts';
import { dqlited } from '../support/command-line.ts';
import { program, temporaryDirectory } from '../support/daemon.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { isNightly, numberSetting } from '../support/settings.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';

const orders = numberSetting('UNDO_ORDERS', { short: 10_000, full: 10_000, nightly: 100_000 });
const deleted = numberSetting('UNDO_DELETED', orders / 10);
/** Each client's pause between two writes. */
const pauseMs = numberSetting('UNDO_PAUSE_MS', isNightly ? 20 : 200);
const clientCount = numberSetting('UNDO_SHOP_CLIENTS', { short: 16, full: 4, nightly: 16 });

t.setTimeout(3_600_000);

/** Starts clients that insert orders, and update those that are not going to be deleted. */
async function startClients(servers) {
  const inserted = [];
  /** The last acknowledged total of each updated order. Totals only rise. */
  const totals = new Map();
  const failures = new Map();
  let isStopped = false;
  const write = async (client) => {
    const database = await connect({ servers, database: 'shop' });
    for (let count = 1; !isStopped; count++, await pause(pauseMs)) {
      const [ref, id] = [
        `client-${client}-${count}`,
        orders - client - clientCount * (count % 500),
      ];
      const insert = "INSERT INTO orders VALUES (NULL, ?, 1, unixepoch(), 0, 'new')";
      const update = 'UPDATE orders SET total = ? WHERE id = ?';
      const attempt =
        count % 2 === 0
          ? database.exec(insert, [ref]).then(() => inserted.push(ref))
          : database.exec(update, [1e6 + count, id]).then(() => totals.set(id, 1e6 + count));
      await attempt.catch(({ code }) => failures.set(code, (failures.get(code) ?? 0) + 1));
    }
    database.close();
  };
  const running = Array.from({ length: clientCount }, (_, client) => write(client));
  const stop = () => {
    isStopped = true;
    return Promise.all(running);
  };
  const untilMore = async () => {
    const wanted = inserted.length + 2 * clientCount;
    await until(
      () => inserted.length > wanted,
      () => 'the clients write',
      5,
    );
  };
  return { failures, inserted, totals, stop, untilMore };
}

/** Waits until the archive has a later write than any so far. The clients must be writing. */
async function untilArchived(to) {
  const nowMs = Date.now();
  const hasLaterWrite = async () => {
    const [archive] = await findArchives({ to, environment: {} });
    return archive !== undefined && (await (await archive.newestTimeline()).end()).timeMs > nowMs;
  };
  await until(hasLaterWrite, () => 'the archive catches up', 10);
}

/** Runs a command in a process of its own, and measures it. */
async function measured(directory, args) {
  const [preload, report] = [
    join(import.meta.dirname, 'resource-usage.cjs'),
    join(directory, 'usage'),
  ];
  const startedAt = performance.now();
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ['--require', preload, program, ...args],
    {
      cwd: directory,
    },
  );
  const seconds = (performance.now() - startedAt) / 1000;
  const { maxRSS, systemCPUTime, userCPUTime } = JSON.parse(readFileSync(report, 'utf8'));
  const cpuSeconds = (userCPUTime + systemCPUTime) / 1e6;
  return {
    stdout,
    figures: `${seconds.toFixed(1)} s (${cpuSeconds.toFixed(1)} s of CPU), ${Math.round(maxRSS / 1024)} MiB`,
  };
}

t.test('a wrong DELETE is reversed under load, although the leader is killed', async (t) => {
  const [archive, directory] = [await temporaryDirectory(t), await temporaryDirectory(t)];
  const original = shopFile(directory, shopSize(orders, orders / 10));
  const cluster = await TestCluster.of(t, 3, ['--backup-to', archive, '--statement-timeout', '0']);
  const servers = ['--servers', cluster.addresses.join()];
  t.match(await dqlited(['import', 'shop', original, '--skip-check', ...servers]), { code: 0 });
  t.comment(`set up ${orders + orders / 10} orders after ${Math.round(process.uptime())} s`);
  const proxy = await FaultyProxy.before(t, cluster.addresses);
  const clients = await startClients(cluster.addresses);
  t.teardown(clients.stop);

  for (const rows of orders > 10_000 ? [deleted / 10, deleted] : [deleted]) {
    await clients.untilMore();
    const since = new Date().toISOString();
    const mistake = ['shop', `DELETE FROM orders WHERE id <= ${rows}`, '--timeout', '1h'];
    await until(
      async () => (await dqlited(['sql', ...servers, ...mistake])).code === 0,
      () => 'the DELETE runs',
      10,
    );
    await clients.untilMore();
    const filters = ['--since', since, '--table', 'orders', '--min-rows', String(rows), '--json'];
    await untilArchived(archive);
    const history = await measured(directory, ['history', 'shop', '--from', archive, ...filters]);
    t.comment(`history of ${rows} deleted orders: ${history.figures}`);
    const { id, tables } = JSON.parse(history.stdout);
    t.strictSame(tables, { orders: { inserted: 0, updated: 0, deleted: rows } });

    // The leader dies with the COMMIT on its way, so that the command has to find out its outcome.
    const leader = await cluster.leader();
    const kill = async () => void pause(10).then(() => leader.process.kill());
    proxy.arm({
      atText: 'schema_version =',
      action: () => proxy.arm({ atText: 'COMMIT', action: kill }),
    });
    const flags = ['--from', archive, '--servers', proxy.addresses.join(), '--yes'];
    const undo = await measured(directory, ['undo', 'shop', id, ...flags]);
    t.ok(proxy.arm(undefined), 'the leader was killed');
    t.comment(`undo of ${rows} deleted orders: ${undo.figures}`);
    await leader.process.kill();
    await cluster.start(leader);
    await cluster.untilRoles({ voter: 3 });
  }

  await clients.untilMore();
  await clients.stop();
  t.comment(`unacknowledged writes: ${JSON.stringify(Object.fromEntries(clients.failures))}`);
  const result = join(directory, 'result.db');
  const { address } = await cluster.leader();
  t.match(await dqlited(['dump', '--from', address, 'shop', result]), { code: 0 });
  const lost = `SELECT count(*) FROM old.orders o LEFT JOIN main.orders n USING (id)
    WHERE (o.ref, o.customer, o.created, o.note) IS NOT (n.ref, n.customer, n.created, n.note)
      OR o.total <> n.total AND n.total < 1e6`;
  t.equal(
    sqlite(result, `ATTACH '${original}' AS old`, lost, 'PRAGMA main.integrity_check'),
    '0\nok\n',
  );
  const customers = 'SELECT * FROM old.customers EXCEPT SELECT * FROM main.customers';
  t.equal(sqlite(result, `ATTACH '${original}' AS old`, customers), '');
  const linesOf = (query) => sqlite(result, query).trim().split('\n');
  const refs = new Set(linesOf("SELECT ref FROM orders WHERE note = 'new'"));
  const totals = new Map(
    linesOf('SELECT id, total FROM orders WHERE total >= 1e6').map((line) =>
      line.split('|').map(Number),
    ),
  );
  t.strictSame(
    clients.inserted.filter((ref) => !refs.has(ref)),
    [],
    `${clients.inserted.length} inserts are kept`,
  );
  t.strictSame(
    [...clients.totals].filter(([id, total]) => !(totals.get(id) >= total)),
    [],
    `${clients.totals.size} updated orders are kept`,
  );
});
