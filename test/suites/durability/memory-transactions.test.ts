// Plan: long

import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { daemonFor } from '../../support/daemon.ts';
import { numberSetting } from '../../support/settings.ts';
import { takePeakBytes } from './memory-limit.ts';

t.setTimeout(600_000);

const limitMib = numberSetting('MEMORY_LIMIT_MIB', { short: 320, full: 320, nightly: 512 });
/** Each sends 15 MB, so they need nearly twice what the limit leaves beyond the server's 192 MiB. */
const transactions = (limitMib - 192) / 8;

t.test('transactions that only read keep the server within its memory limit', async (t) => {
  const daemon = await daemonFor(t, [
    '--memory-limit',
    `${limitMib}MiB`,
    '--idle-transaction-timeout',
    '1h',
  ]);
  const servers = [daemon.address];
  const database = await connect({ servers, database: 'app', connections: 41, timeoutMs: 6e5 });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE files (content); INSERT INTO files VALUES (1)');
  const content = new Uint8Array(250_000).fill(7);
  // Each transaction stays just below its own limit, and together they exceed the server's.
  for (let i = 0; i < transactions; i++) {
    const session = await database.reserve();
    await session.exec('BEGIN');
    for (let read = 0; read < 60; read++)
      await session.query('SELECT 1 FROM files WHERE content = ?', [content]);
  }
  const peakMib = Math.round(takePeakBytes(daemon) / 1024 ** 2);
  t.ok(peakMib < limitMib, `${peakMib} MiB at most`);
  t.strictSame(await database.query('SELECT count(*) AS n FROM files'), [{ n: 1 }]);
});
