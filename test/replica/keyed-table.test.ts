import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import { type Random, seededRandom } from '../../src/base/random.ts';
import { decodeCommand } from '../../src/protocol/commands.ts';
import { settingsDatabase } from '../../src/protocol/database-settings.ts';
import { KeyedFile, type KeyedFormat } from '../../src/replica/keyed-file.ts';
import { KeyedTable } from '../../src/replica/keyed-table.ts';
import { settingsFormat } from '../../src/replica/settings-file.ts';
import { pagesOfTextRows, readTextRows, type TextRow } from '../../src/replica/text-table.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { machineWithConsensus } from './state-support.ts';

type Model = Map<string, readonly TextRow[]>;

const steps = numberSetting('STEPS', { short: 150, full: 300, nightly: 5000 });
const sorted = (rows: Iterable<TextRow>) => Array.from(rows, (row) => row.join('|')).sort();
const rowsOf = (model: Model) => sorted([...model.values()].flat());
const numbered = (pages: Uint8Array[]) => pages.map((content, at) => ({ number: at + 1, content }));

/** Generates new rows for a few keys. The share of deletions is `deletes` in ten. */
function changesOf(random: Random, keys: number, maxBytes: number, deletes: number): Model {
  const changes: Model = new Map();
  for (let left = random.int(1, 12); left > 0; left--) {
    const key = `k${random.int(1, keys)}`;
    const length = random.int(1, 10) <= deletes ? 0 : random.int(1, 3);
    const value = () => `${random.int(0, 9)}`.repeat(random.int(1, maxBytes));
    changes.set(
      key,
      Array.from({ length }, (_, at) => [key, `n${at}`, value()]),
    );
  }
  return changes;
}

const shapes: [name: string, keys: number, maxBytes: number, hashOf?: KeyedFormat['hashOf']][] = [
  ['small rows', 2000, 20],
  ['rows that fill a page, in a tree of three levels', 900, 3900],
  ['keys that collide', 80, 900, (key) => 1 + 9 * (Number(key.slice(1)) % 17)],
];

for (const [name, keys, maxBytes, hashOf] of shapes) {
  t.test(`generated changes agree with a model and with native SQLite: ${name}`, (t) => {
    const random = seededRandom(testSeed);
    const format = { ...settingsFormat, hashOf };
    const path = join(t.testdir(), 'settings.db');
    const pages: Uint8Array[] = [];
    const read = (number: number) => pages[number - 1];
    const model: Model = new Map();
    const apply = (changes: Model) => {
      const change = KeyedFile.of(format, read).pagesAfter(changes);
      for (const { content, number } of change.pages) pages[number - 1] = content;
      for (const [key, rows] of changes) model.set(key, rows);
      if (pages.length !== change.pageCount) t.fail('the page count is wrong');
    };
    const check = (phase: string) => {
      const file = KeyedFile.of(format, read);
      const wrong = [...model].filter(([key, rows]) => !isDeepStrictEqual(file.get(key), rows));
      t.strictSame(wrong, [], phase);
      const expected = rowsOf(model);
      t.ok(isDeepStrictEqual(sorted(file.rows()), expected), 'a scan');
      const whole = readTextRows(read).filter((row) => row.length > 0);
      t.ok(isDeepStrictEqual(sorted(whole), expected), 'the reader of older releases');
      writeFileSync(path, Buffer.concat(pages));
      const query = 'SELECT * FROM settings WHERE database NOT NULL';
      const [verdict, ...rows] = sqlite(path, 'PRAGMA integrity_check', query).trim().split('\n');
      t.equal(verdict, 'ok');
      t.ok(isDeepStrictEqual(rows.sort(), expected), 'native SQLite');
    };
    for (const deletes of [1, 8, 4]) {
      for (let step = 0; step < steps; step++) apply(changesOf(random, keys, maxBytes, deletes));
      check(`${deletes} in 10 changes delete`);
    }
    apply(new Map(Array.from(model.keys(), (key) => [key, []])));
    check('all keys deleted');
    t.end();
  });
}

t.test('the table follows commits, lost proposals and the files of an older leader', (t) => {
  const random = seededRandom(testSeed);
  const { consensus, machine, receive } = machineWithConsensus();
  const table = new KeyedTable(machine, settingsFormat);
  let committed: Model = new Map();
  let head = committed;
  const problems: string[] = [];
  consensus.lead();
  for (let step = 0; step < steps; step++) {
    const changes = changesOf(random, 60, 300, 3);
    head = new Map([...head, ...changes]);
    table.write(changes);
    if (!isDeepStrictEqual(sorted(table.at('head').rows()), rowsOf(head)))
      problems.push(`proposal ${step}`);
    const next = random.int(1, 10);
    if (next <= 5) {
      consensus.commit();
      committed = head;
    } else if (next <= 7) {
      consensus.loseLeadership();
      if (next === 7) {
        committed = new Map([...committed, ...changesOf(random, 60, 300, 3)]);
        const older = { ...settingsFormat, formatVersion: 2 };
        receive(settingsDatabase, numbered(pagesOfTextRows(older, [...committed.values()].flat())));
      }
      head = committed;
      consensus.lead();
    }
    for (const [which, model] of [['committed', committed] as const, ['head', head] as const])
      for (const key of new Set([...model.keys(), ...changes.keys()]))
        if (!isDeepStrictEqual(table.at(which).get(key), model.get(key) ?? []))
          problems.push(`${key} at ${which} in step ${step}`);
  }
  t.strictSame(problems, []);
  t.end();
});

t.test('a change reads and writes a few pages, however many rows there are', (t) => {
  const rows = Array.from({ length: 30_000 }, (_, i) => [`tenant-${i}`, 'max-size', '100MB']);
  const { pages } = KeyedFile.build(settingsFormat, rows);
  const { consensus, machine, receive } = machineWithConsensus();
  receive(settingsDatabase, [...pages]);
  receive('tenant-7');
  consensus.lead();
  const { settings } = machine;
  t.equal(settings.of('tenant-7').maxBytes, 100 << 20);
  const { database } = machine.open(settingsDatabase);
  const reads = t.capture(database, 'page', database.page);
  settings.set('tenant-7', 'max-size', '1MB');
  settings.revoke('holder', 'alice', 1_800_000_000, 'drop');
  consensus.commit();
  t.equal(settings.of('tenant-7').maxBytes, 1 << 20);
  t.equal(settings.validFrom('holder', 'alice'), 1_800_000_000);
  const written = consensus.proposed.flatMap((data) => decodeCommand(data).pages).length;
  const read = reads().length;
  t.ok(pages.length > 250 && written <= 8 && read <= 100, `${read} read, ${written} written`);
  t.end();
});
