import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ChangeFinder } from '../../../src/changes/diff/change-finder.ts';
import { decodeCommand } from '../../../src/protocol/commands.ts';
import { NodeDisk } from '../../../src/storage/disk/node-disk.ts';
import { scanSegment } from '../../../src/storage/log/segment-reader.ts';
import { realDirectory } from '../../suites/conformance/disk.ts';
import { sampleOf } from '../../support/settings.ts';
import { Copy, changesOf } from './copy.ts';
import { nativeContentOf, newDatabase, schemaQueries } from './native.ts';

const samples = join(import.meta.dirname, '../..', 'fixtures', 'samples');

/** Reads the transactions from a C server's log, which must not have been compacted. */
async function transactionsIn(directory) {
  const transactions = [];
  for (const name of readdirSync(directory).sort()) {
    if (!/^(\d{16}-|open-)/.test(name)) continue;
    const file = await new NodeDisk().openForReading(join(directory, name));
    await scanSegment(file, 1, ({ entries }) => {
      const commands = entries.filter(({ type }) => type === 'command');
      transactions.push(...commands.map(({ data }) => decodeCommand(Buffer.from(data))));
    });
    await file.close();
  }
  return transactions.filter(({ kind }) => kind === 'frames');
}

const logs = [
  ['head_multipage_vacuum_delete_crash', 'head_multi'],
  ['v111_defaults_1100rows_crash', 'v111_defaults'],
];

for (const [archive, server] of sampleOf('C_LEADER_LOGS', logs, 1)) {
  t.test(`the changes in the log of ${archive} make what native SQLite reads`, async (t) => {
    const directory = await realDirectory(t);
    execFileSync('tar', ['-xzf', join(samples, `${archive}.tar.gz`), '-C', directory]);
    const transactions = await transactionsIn(join(directory, server));
    const [database, finder, copy] = [newDatabase(), new ChangeFinder(schemaQueries), new Copy()];
    const own = transactions.filter(({ name }) => name === transactions[0].name);
    let rows = 0;
    for (const [at, { pages }] of own.entries()) {
      const before = database.pinCommitted();
      database.applyRemote(pages);
      const after = database.pinCommitted();
      const steps = finder.between(before, after, after.changedSince(before.version));
      for (const change of await changesOf(steps)) {
        copy.apply(change);
        if ('key' in change) rows++;
      }
      if (own.length < 20 || at === own.length - 1) copy.check(nativeContentOf(after));
      before.release();
      after.release();
    }
    t.ok(rows > 0, `${rows} changed rows in ${own.length} entries`);
  });
}
