import { cp, readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { parseCursor } from '../../../src/changes/feed/cursor.ts';
import { FeedDirectory } from '../../../src/changes/feed/feed-directory.ts';
import { batchOf } from '../../../src/changes/feed/lines.ts';
import { selectEvents } from '../../../src/changes/feed/payload.ts';
import { decodeRecords } from '../../../src/changes/feed/record.ts';
import { tableFilter } from '../../../src/changes/feed/table-filter.ts';
import { temporaryDirectory } from '../../support/daemon.ts';

/**
 * This fixture holds the `changes` directory in which a server stored its change feed, and the
 * lines that a feed reader received from that server.
 */
const fixture = join(import.meta.dirname, '../../fixtures/changes-1');

async function load(t, damage = async () => {}, source = fixture) {
  const directory = await temporaryDirectory(t);
  await cp(source, directory, { recursive: true });
  await damage(join(directory, 'changes'));
  const failures = [];
  const dir = new FeedDirectory(directory, (_, error) => failures.push(error.message));
  return { feeds: await dir.load(), failures };
}

t.test('format 1 of the feed gives the lines that its server has sent', async (t) => {
  const expected = await readFile(join(fixture, 'lines.jsonl'), 'utf8');
  const { history } = parseCursor(JSON.parse(expected.split('\n')[0]).cursor);
  const { feeds, failures } = await load(t);
  const format = {
    key: '',
    values: 'json',
    isWanted: tableFilter(undefined),
    frame: () => ['', '\n'],
  };
  let lines = '';
  for (const segment of feeds[0].segments) {
    lines += batchOf(format, history, await segment.read(0, decodeRecords)).bytes;
  }
  t.equal(lines, expected);
  t.same(failures, []);
});

t.test(
  'format 2 of the feed gives the lines that its server has sent to each reader',
  async (t) => {
    const source = join(import.meta.dirname, '../../fixtures/changes-2');
    const { feeds, failures } = await load(t, undefined, source);
    const readers = [
      ['lines.jsonl', 'json', undefined],
      ['typed.jsonl', 'typed', undefined],
      ['typed-v.jsonl', 'typed', ['v']],
    ];
    for (const [file, values, tables] of readers) {
      const expected = await readFile(join(source, file), 'utf8');
      const { history } = parseCursor(JSON.parse(expected.split('\n')[0]).cursor);
      const format = { key: '', values, isWanted: tableFilter(tables), frame: () => ['', '\n'] };
      let lines = '';
      for (const segment of feeds[0].segments) {
        lines += batchOf(format, history, await segment.read(0, decodeRecords)).bytes;
      }
      t.equal(lines, expected, file);
    }
    t.same(failures, []);
  },
);

t.test('line separators that format 1 has stored are escaped when they are read', (t) => {
  const events = Buffer.from('"a\u2028\u0085"');
  const payload = Buffer.concat([
    Buffer.from([1, 0, 0, 0, events.length, 0, 0, 0]),
    Buffer.from('t'),
    events,
  ]);
  t.equal(
    String(selectEvents(payload, 1, { isWanted: () => true, values: 'json' })),
    '"a\\u2028\\u0085"',
  );
  t.end();
});

t.test('an index with another digit, and a short file, are reported and not used', async (t) => {
  const changed = await load(t, async (directory) => {
    const path = join(directory, 'index.json');
    await writeFile(path, (await readFile(path, 'utf8')).replace('"to":', '"to":1'));
  });
  t.same(changed, { feeds: [], failures: ['the index has a wrong checksum'] });
  const short = await load(t, (directory) => truncate(join(directory, '1'), 100));
  t.same(short.feeds[0].segments, []);
  t.same(short.failures, ['the file ends too early']);
});
