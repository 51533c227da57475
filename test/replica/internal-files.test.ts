import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { pageType, readVarint, varintBytes } from '../../src/base/btree-format.ts';
import { settingsSchema } from '../../src/protocol/database-settings.ts';
import { leasesSchema } from '../../src/protocol/internal-files.ts';
import { pagesOfSettings, readSettings } from '../../src/replica/settings-file.ts';
import { leafCell, parentsOf, withCells } from '../../src/replica/table-file.ts';
import { pagesOfTextRows, readTextRows } from '../../src/replica/text-table.ts';
import { pagesOfLeases, readLeases } from '../../src/run/server/state/lease-file.ts';
import {
  databaseKey,
  ledgerCapacity,
  newestSerial,
  pagesWithRecord,
} from '../../src/run/server/state/ledger-file.ts';

const table = (schema: string) => ({ name: 't', schema, formatVersion: 1 });
const readerOf = (pages: Uint8Array[]) => (number: number) => pages[number - 1];
const fixture = (name: string) =>
  readFileSync(join(import.meta.dirname, '../fixtures', name, 'format-1.sqlite'));
const recordOf = (serial: number) => ({
  serial,
  database: databaseKey('app'),
  writer: 2n ** 64n - BigInt(serial),
  sequence: 2 ** 40 + serial,
  counter: 2 ** 32 - serial,
});

/** Returns the children of an interior page, with the keys that separate them in between. */
function childrenOf(page: Buffer): number[] {
  if (page[0] !== pageType.interiorTable) return [];
  const cells = Array.from({ length: page.readUInt16BE(3) }, (_, at) => {
    const cell = page.readUInt16BE(12 + 2 * at);
    return [page.readUInt32BE(cell), readVarint(page, cell + 4, varintBytes(page, cell + 4))];
  });
  return [...cells.flat(), page.readUInt32BE(8)];
}

t.test('leases are written with the same bytes as in format 1', (t) => {
  const file = fixture('leases');
  const stored = readLeases(readerOf([file.subarray(0, 4096), file.subarray(4096)]));
  t.ok(Buffer.concat(pagesOfLeases(stored)).equals(file));
  t.end();
});

t.test('settings in format 2 are read, and written with the same bytes as in format 3', (t) => {
  const [older, newer] = [2, 3].map((format) =>
    readFileSync(
      join(import.meta.dirname, `../fixtures/database-settings/format-${format}.sqlite`),
    ),
  );
  const stored = readSettings(readerOf([older.subarray(0, 4096), older.subarray(4096)]));
  t.strictSame(
    stored,
    new Map([
      ['app', new Map([['max-size', '100MB']])],
      ['\0database', new Map([['app', '1800000000']])],
      ['\0holder', new Map([['alice', '1800000001']])],
    ]),
  );
  t.ok(Buffer.concat(pagesOfSettings(stored).map(({ content }) => content)).equals(newer));
  t.end();
});

t.test('the ledger is written with the same bytes as in format 1, a leaf at a time', (t) => {
  const pages: Uint8Array[] = [];
  const larger: unknown[] = [];
  for (let serial = 1; serial <= 251; serial++) {
    const changed = pagesWithRecord(readerOf(pages), recordOf(serial));
    for (const { content, number } of changed.pages) pages[number - 1] = content;
    if (changed.pages.length > 1) larger.push([serial, changed.pageCount, changed.pages.length]);
    if (serial === 130) t.ok(Buffer.concat(pages).equals(fixture('commit-ledger')));
  }
  t.strictSame(larger, [
    [1, 4, 4],
    [251, 5, 3],
  ]);
  t.strictSame([childrenOf(pages[1]), newestSerial(readerOf(pages))], [[3, 1, 4, 2, 5], 251]);
  const wrapped = pagesWithRecord(readerOf(pages), recordOf(ledgerCapacity + 1));
  t.match(wrapped, { pageCount: 302, pages: [{ number: 3 }] });
  t.end();
});

t.test('a leaf takes rows until it is exactly full', (t) => {
  // A row takes 8 bytes more than its text, and a leaf has 4088 bytes for rows.
  for (const [lengths, children] of [
    [[], []],
    [[2036, 2036], []],
    [
      [2036, 2037],
      [3, 1, 4],
    ],
    [
      [2036, 2036, 2036, 2036, 2036, 2037],
      [3, 2, 4, 4, 5, 5, 6],
    ],
  ]) {
    const rows = lengths.map((length, at) => [`${at}`.repeat(length)]);
    const pages = pagesOfTextRows(table(''), rows);
    t.strictSame([childrenOf(pages[1]), pages[0].readUInt32BE(28)], [children, pages.length]);
    t.strictSame(readTextRows(readerOf(pages)), rows);
  }
  t.end();
});

t.test('more than 300 children are divided evenly among parents', (t) => {
  const children = (length: number) =>
    Array.from({ length }, (_, at) => ({ lastRowid: 1000 + at }));
  t.equal(parentsOf(children(300), 3).length, 1);
  const ends = parentsOf(children(301), 3).map(({ lastRowid, page }) => {
    const all = childrenOf(page);
    return [all[0], all[1], all.at(-2), all.at(-1), lastRowid];
  });
  t.strictSame(ends, [
    [3, 1000, 1148, 152, 1149],
    [153, 1150, 1299, 303, 1300],
  ]);
  t.end();
});

t.test('a table of 301 leaves has three levels', (t) => {
  const rows = Array.from({ length: 301 }, (_, at) => [`${at}`.padEnd(2100)]);
  const pages = pagesOfTextRows(table(''), rows);
  t.strictSame(childrenOf(pages[1]), [304, 150, 305]);
  t.equal(readTextRows(readerOf(pages)).join(), rows.join());
  t.end();
});

t.test('rows that are incomplete or of an unknown kind are ignored', (t) => {
  const fileOf = (schema: string, rows: (string | number)[][]) => {
    const cells = rows.map((row, at) => leafCell(at + 1, row));
    return readerOf([
      pagesOfTextRows(table(schema), [])[0],
      withCells(Buffer.alloc(4096), 0, cells),
    ]);
  };
  const rows = [[], ['a'], ['b', 'ids'], ['c', 7, 'ids', 'on'], ['d', 'ids', 'on']];
  t.strictSame(
    readSettings(fileOf(settingsSchema, rows)),
    new Map([['d', new Map([['ids', 'on']])]]),
  );
  t.strictSame(readLeases(fileOf(leasesSchema, rows)), { claims: [], members: [] });
  t.end();
});

t.test("a user's database or an empty file holds no settings and no leases", (t) => {
  const users = pagesOfTextRows(table('CREATE TABLE t(a, b, c)'), [['member', 'ids', 'on']]);
  for (const read of [readerOf(users), readerOf([])]) {
    t.equal(readSettings(read).size, 0);
    t.strictSame(readLeases(read), { claims: [], members: [] });
  }
  t.end();
});
