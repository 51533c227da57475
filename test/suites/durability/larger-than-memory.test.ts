// Plan: long, alone

import t from 'tap';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { lastingPort } from '../../support/ports.ts';
import { numberSetting } from '../../support/settings.ts';
import { SqlConnection } from '../../support/sql-connection.ts';

t.setTimeout(120_000);

const rounds = numberSetting('LARGER_ROUNDS', { short: 1, full: 1, nightly: 3 });

const memoryMib = numberSetting('LARGER_MEMORY_MIB', { short: 4, full: 4, nightly: 16 });
/**
 * The page-sized rows take one and a half times the memory. A transaction that changes all of them
 * comes close to the server's limit on changed pages, which is twice `--memory`.
 */
const rows = 375 * memoryMib;
const rowsPerInsert = rows / 6;
const flags = ['--memory', `${memoryMib}MiB`];

/** Builds an expression for a page-sized string that identifies its row and round. */
const content = (id: string, round: string): string =>
  `${round} || ' ' || ${id} || replace(hex(zeroblob(1900)), '00', char(65 + ${id} % 26, 66))`;

/**
 * A query that checks for a consistent snapshot: whatever runs concurrently, all rows must be
 * intact and from the same round.
 */
const summary = `SELECT count(*), min(round), max(round), sum(text = ${content('id', 'round')}) FROM t`;

t.test('databases larger than the memory are whole under load and after kill -9', async (t) => {
  const directory = await temporaryDirectory(t);
  const port = await lastingPort();
  let server = await startDaemon({ directory, port, flags });
  t.teardown(() => server.kill());
  let writer = await SqlConnection.open(port, 'large');
  await writer.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, round INT, text TEXT)');
  for (let first = 1; first <= rows; first += rowsPerInsert) {
    await writer.exec(`INSERT INTO t WITH RECURSIVE n(id) AS (SELECT ${first} UNION ALL SELECT id + 1 FROM n
      WHERE id < ${first + rowsPerInsert - 1}) SELECT id, 0, ${content('id', '0')} FROM n`);
  }
  let acknowledged = 0;
  for (let round = 1; round <= rounds; round++) {
    const reader = await SqlConnection.open(port, 'large');
    let isWriting = true;
    let summaries = 0;
    const reading = (async () => {
      while (isWriting) {
        const [[count, min, max, right] = []] = await reader.query(summary);
        const isWhole = Number(count) === rows && min === max && Number(right) === rows;
        if (!isWhole) t.fail(`${count} rows of the rounds ${min} to ${max}, ${right} are right`);
        summaries++;
      }
    })();
    for (let part = 0; part < 2; part++) {
      await writer.exec('BEGIN');
      const next = acknowledged + 1;
      await writer.exec(`UPDATE t SET round = ${next}, text = ${content('id', `${next}`)}`);
      await writer.exec('COMMIT');
      acknowledged = next;
      const id = (round * 7919) % rows;
      const [[text] = []] = await writer.query(
        `SELECT substr(text, 1, 12) FROM t WHERE id = ${id}`,
      );
      t.ok(String(text).startsWith(`${next} ${id}`));
    }
    isWriting = false;
    await reading;
    t.ok(summaries > 0);
    reader.close();
    writer.close();
    await server.kill();
    server = await startDaemon({ directory, port, flags });
    writer = await SqlConnection.open(port, 'large');
    t.same(await writer.query(summary), [[rows, acknowledged, acknowledged, rows]]);
  }
  t.same(await writer.query('PRAGMA integrity_check'), [['ok']]);
  writer.close();
});
