import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { isInternalFile } from '../../../src/protocol/internal-files.ts';
import {
  databaseKey,
  ledgerCapacity,
  newestSerial,
  pagesWithRecord,
  readRecord,
} from '../../../src/run/server/state/ledger-file.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { sqlite } from '../../support/native-sqlite.ts';

const recordOf = (serial: number) => ({
  serial,
  database: databaseKey('app'),
  writer: 2n ** 64n - BigInt(serial),
  sequence: 2 ** 40 + serial,
  counter: 2 ** 32 - serial,
});

t.test('the ledger is a valid SQLite file while it grows and wraps around', async (t) => {
  const file = join(await temporaryDirectory(t), 'ledger.db');
  const pages: Uint8Array[] = [];
  const read = (number: number) => pages[number - 1];
  t.equal(newestSerial(read), 0);
  let serial = 0;
  for (const last of [1, 126, 251, ledgerCapacity, ledgerCapacity + 1, ledgerCapacity + 300]) {
    while (serial < last) {
      const changed = pagesWithRecord(read, recordOf(++serial));
      for (const { content, number } of changed.pages) pages[number - 1] = content;
      pages.length = changed.pageCount;
    }
    t.equal(newestSerial(read), last);
    const oldest = Math.max(1, last - ledgerCapacity + 1);
    for (const one of [oldest, last]) t.strictSame(readRecord(read, one), recordOf(one));
    writeFileSync(file, Buffer.concat(pages));
    t.equal(sqlite(file, 'PRAGMA integrity_check', 'PRAGMA user_version'), 'ok\n1\n');
  }
});

t.test('a ledger in format 1 is read', async (t) => {
  const file = readFileSync(
    join(import.meta.dirname, '../../fixtures/commit-ledger/format-1.sqlite'),
  );
  const read = (number: number) =>
    number * 4096 <= file.length ? file.subarray((number - 1) * 4096, number * 4096) : undefined;
  t.ok(isInternalFile('.dqlited-commits', read(1)));
  t.equal(newestSerial(read), 130);
  for (const serial of [1, 130]) t.strictSame(readRecord(read, serial), recordOf(serial));
});
