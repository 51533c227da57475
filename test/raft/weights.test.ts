import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { packEntries } from '../../src/cluster/raft-thread/packed-entries.ts';
import { encodePart, pageBytes } from '../../src/protocol/commands.ts';
import { Log } from '../../src/raft/log.ts';
import { sqlStateFormat } from '../../src/vfs/checkpoint/sql-state-format.ts';
import { entry } from '../storage/store-support.ts';

/** A delta of 12 pages. */
const delta = readFileSync(join(import.meta.dirname, '../fixtures/page-deltas/command.bin'));
const part = encodePart({ name: 'app', number: 0, last: true }, []);

t.test('a delta counts as its pages toward a snapshot and the backlog, even once evicted', (t) => {
  const log = new Log(undefined, [entry(1, 1, delta), entry(2, 1, delta)], [], sqlStateFormat);
  const weight = log.bytesSinceSnapshot / 2;
  t.ok(weight > 12 * pageBytes && weight < 13 * pageBytes);
  t.equal(packEntries([{ entry: log.entry(1), ticket: undefined }]).value.weightBytes, weight);
  log.release(2, 0);
  t.equal(log.bytesFrom(1), 2 * weight);
  log.truncateFrom(2);
  t.equal(log.bytesSinceSnapshot, weight);
  t.end();
});

t.test('the log knows the last entry that each kind of server cannot read', (t) => {
  const entries = [delta, part, delta].map((data, at) => entry(at + 1, 1, data));
  const log = new Log(undefined, entries, [], sqlStateFormat);
  const lastUnreadable = () => [0, 1, 2].map((known) => log.lastIndexBeyond(known));
  t.strictSame(lastUnreadable(), [3, 3, 0]);
  log.truncateFrom(3);
  t.strictSame(lastUnreadable(), [2, 1, 0]);
  t.end();
});
