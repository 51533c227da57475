import t from 'tap';
import { Log, maxTermStarts } from '../../src/raft/log.ts';
import { released } from '../../src/raft/released-entry.ts';
import { change, command, commands, markedFormat, metaAt } from './marked-entries.ts';

const unlimited = Number.POSITIVE_INFINITY;
const stub = { head: Buffer.from('head'), rest: { restAt: 7 } };
const onDisk = (entry, kept = undefined) => released(entry, markedFormat, kept);
const logOf = (entries, snapshot = undefined, older = []) =>
  new Log(snapshot, entries, older, markedFormat);
const indexesOf = (log: Log) =>
  Array.from({ length: log.lastIndex - log.firstIndex + 1 }, (_, at) => log.firstIndex + at);
const inMemory = (log: Log) => indexesOf(log).filter((at) => log.holds(at));

/** Evicts down to `keepBytes`, and returns the entries that stay in memory. */
function keptWithin(log: Log, keepBytes: number): number[] {
  log.release(log.lastIndex, keepBytes);
  return inMemory(log);
}

t.test('a log starts with the entries on disk, unless they end before the snapshot', (t) => {
  const old = commands(3, 1, 1).map((entry) => onDisk(entry));
  for (const [log, all, held, bytes] of [
    [logOf(commands(3, 1, 1), metaAt(4, 1)), [3, 4], [3, 4], 0],
    [logOf(commands(3, 1, 1), metaAt(5, 1)), [], [], 0],
    [logOf(commands(5, 1, 1), metaAt(3, 1), old), [3, 4, 5, 6], [5, 6], 24],
    [logOf([], metaAt(2, 1), old), [3, 4], [], 16],
    [logOf([], metaAt(2, 1), old.slice(0, 1)), [3], [], 8],
    [logOf(commands(5, 1, 1), metaAt(5, 1), old), [3, 4, 5, 6], [5, 6], 8],
  ]) {
    t.same([indexesOf(log), inMemory(log), log.bytesSinceSnapshot], [all, held, bytes]);
    t.equal(log.durableIndex, log.lastIndex);
    t.notOk(log.holds(log.firstIndex - 1));
  }
  t.end();
});

t.test('a configuration that the snapshot has superseded does not come back', (t) => {
  const snapshot = { ...metaAt(4, 1), configurationIndex: 3 };
  const log = logOf([change(2, 1, { 1: 'voter' }), change(3, 1), command(4, 1)], snapshot);
  t.equal(log.configuration.index, 3);
  t.equal(log.configuration.configuration, snapshot.configuration);
  t.same(log.configurationAt(2), { index: 0, configuration: { servers: [] } });
  log.append(change(5, 1));
  const newer = { ...metaAt(5, 1), configurationIndex: 5 };
  log.compact(newer, 0, 0);
  t.equal(log.configuration.configuration, newer.configuration);
  t.equal(log.configurationAt(4).index, 0);
  t.end();
});

t.test('truncation keeps a configuration that becomes the last entry', (t) => {
  const log = logOf([change(1, 1), change(2, 1), change(3, 1)]);
  log.truncateFrom(3);
  t.same([log.configuration.index, log.configurationAt(1).index], [2, 1]);
  t.end();
});

t.test('only entries that are applied and durable are evicted, oldest first', (t) => {
  const log = logOf(commands(1, 1, 1, 1, 1));
  t.same(keptWithin(log, 32), [1, 2, 3, 4]);
  t.same(keptWithin(log, 24), [2, 3, 4]);
  log.release(2, 0);
  t.same(inMemory(log), [3, 4]);
  log.append(command(5, 2));
  t.same(keptWithin(log, 0), [5]);
  t.same([log.termAt(4), log.take(4), log.take(6)], [1, undefined, undefined]);
  t.same([log.take(5), log.take(5)], [command(5, 2), command(5, 2)]);
  t.end();
});

t.test('removed entries no longer count toward the memory limit', (t) => {
  for (const [remove, kept] of [
    [(log) => log.truncateFrom(6), [4, 5]],
    [(log) => log.compact(metaAt(3, 1), 0, 0), [5, 6]],
    [(log) => log.forgetUpTo(2), [5, 6]],
  ]) {
    const log = logOf(commands(1, 1, 1, 1, 1, 1, 1), metaAt(2, 1));
    log.release(1, 0);
    remove(log);
    t.same(keptWithin(log, 16), kept);
  }
  t.end();
});

t.test('entries that replace evicted ones are in memory', (t) => {
  const log = logOf(commands(1, 1, 1, 1));
  log.release(3, 0);
  log.truncateFrom(2);
  log.append(command(2, 2));
  t.same(inMemory(log), [2]);
  t.end();
});

t.test('a payload that was loaded only to be applied is dropped once it is taken', (t) => {
  const log = logOf(commands(3, 1, 1), undefined, [command(1, 1), onDisk(command(2, 1))]);
  t.same([log.take(1), log.take(1)], [command(1, 1), undefined]);
  t.same(keptWithin(log, 16), [3, 4]);
  t.same(keptWithin(log, 15), [4]);
  t.end();
});

t.test('an evicted command is applied from its stub, until a truncation moves entries', (t) => {
  const older = [onDisk(command(3, 2, { bytes: 64 }), stub), onDisk(command(4, 2)), command(5, 2)];
  const log = logOf(commands(6, 2, 2), metaAt(2, 1), older);
  const entry = { index: 3, term: 2, type: 'command', data: stub.head };
  t.strictSame(log.stubAt(3), { entry, rest: stub.rest, sizeBytes: 64 });
  for (const at of [2, 4, 5, 6]) t.equal(log.stubAt(at), undefined);
  log.truncateFrom(7);
  t.equal(log.stubAt(3), undefined);
  t.end();
});

t.test('an evicted entry keeps its weight and its extension', (t) => {
  const older = [onDisk(command(3, 1, { weight: 100, extension: 2 }))];
  const log = logOf([command(4, 1, { weight: 50, extension: 1 })], metaAt(2, 1), older);
  t.same(
    [1, 3, 4, 5].map((at) => log.bytesFrom(at)),
    [150, 150, 50, 0],
  );
  t.same(
    [0, 1, 2].map((known) => log.lastIndexBeyond(known)),
    [4, 3, 0],
  );
  t.end();
});

t.test('the last entry in a newer format is forgotten only if it is truncated', (t) => {
  const log = logOf([command(1, 1, { extension: 1 }), ...commands(2, 1, 1)]);
  log.compact(metaAt(1, 1), 0, 0);
  for (const from of [3, 2]) {
    log.truncateFrom(from);
    t.equal(log.lastIndexBeyond(0), 1);
  }
  const other = logOf([command(1, 1)]);
  t.equal(other.lastIndexBeyond(0), 0);
  other.append(command(2, 1, { extension: 1 }));
  other.truncateFrom(2);
  t.equal(other.lastIndexBeyond(0), 0);
  t.end();
});

t.test('the log remembers where its latest terms began', (t) => {
  const log = logOf(commands(1, 1, 1, 2, 3, 3));
  const starts = () => log.termStarts.map(({ index, term }) => `${index}/${term}`);
  t.same(starts(), ['1/1', '3/2', '4/3']);
  log.compact(metaAt(2, 1), 0, 0);
  log.truncateFrom(4);
  t.same(starts(), ['1/1', '3/2']);
  for (let at = 4; at <= maxTermStarts + 6; at++) log.append(command(at, at));
  t.same([starts().length, starts()[0]], [maxTermStarts, '7/7']);
  t.end();
});

t.test("a leader's snapshot leaves nothing of the log, not even its pending writes", (t) => {
  const log = logOf([command(1, 1, { extension: 1 }), change(2, 1)]);
  log.writing(1);
  log.resetTo(metaAt(9, 2));
  t.same(log.snapshot, metaAt(9, 2));
  log.written(1);
  t.same([log.durableIndex, log.bytesSinceSnapshot, log.lastIndexBeyond(0)], [0, 0, 0]);
  t.same([log.termStarts, indexesOf(log), log.configuration.index], [[], [], 1]);
  t.end();
});

t.test('the trailing entries are limited by their size, whether evicted or not', (t) => {
  const sizes = [8, 8, 32, 16, 64];
  for (const [maxBytes, firstIndex] of [
    [15, 5],
    [47, 4],
    [48, 3],
    [unlimited, 1],
  ]) {
    const log = logOf(sizes.map((bytes, at) => command(at + 1, 1, { bytes, weight: 200 })));
    log.release(3, 0);
    log.compact(metaAt(4, 1), 9, maxBytes);
    t.same([log.firstIndex, log.bytesSinceSnapshot], [firstIndex, 200]);
  }
  t.end();
});

t.test('compaction keeps what a follower needs, and the term of its last entry', (t) => {
  for (const [neededFrom, firstIndex, termOf2] of [
    [undefined, 6, undefined],
    [7, 6, undefined],
    [4, 4, undefined],
    [3, 3, undefined],
    [2, 3, 1],
    [1, 3, undefined],
  ]) {
    const log = logOf(commands(3, 2, 2, 2, 2, 2), metaAt(2, 1));
    log.compact(metaAt(6, 2), 1, unlimited, neededFrom);
    t.strictSame([log.firstIndex, log.termAt(2), log.termAt(1)], [firstIndex, termOf2, undefined]);
    t.equal(log.bytesSinceSnapshot, 8);
  }
  t.end();
});

t.test('entries that have left the disk leave the log', (t) => {
  const log = logOf(commands(3, 1, 1, 1, 1), metaAt(5, 1));
  log.forgetUpTo(1);
  t.same(indexesOf(log), [3, 4, 5, 6]);
  log.forgetUpTo(4);
  t.same([indexesOf(log), inMemory(log), log.holds(4)], [[5, 6], [5, 6], false]);
  log.compact(metaAt(6, 1), 0, 0, 5);
  log.forgetUpTo(5);
  t.equal(log.termAt(5), undefined);
  log.compact(metaAt(6, 1), 0, 0, 6);
  log.forgetUpTo(6);
  t.equal(log.termAt(6), 1, 'the snapshot has its term');
  t.end();
});

t.test('the conflict hint stops at the start of the log', (t) => {
  t.equal(logOf(commands(1, 3, 3)).conflictHintIndex(3, 2), 0);
  t.equal(logOf(commands(6, 3, 3), metaAt(5, 3)).conflictHintIndex(8, 2), 4);
  t.end();
});

t.test('a slice may fill its byte limit exactly', (t) => {
  t.same(logOf(commands(5, 1, 1, 1, 1), metaAt(4, 1)).slice(6, 9, 16), commands(6, 1, 1));
  t.end();
});
