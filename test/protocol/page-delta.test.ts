import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { compressSync } from 'lz4-napi';
import t from 'tap';
import { DqliteError, WireError } from '../../src/base/errors.ts';
import { type Random, seededRandom } from '../../src/base/random.ts';
import {
  decodeCommand,
  encodeCommand,
  encodeFrames,
  expandedBytesOf,
  type Page,
  pageBytes,
} from '../../src/protocol/commands.ts';
import { decodeLz4Block } from '../../src/protocol/lz4-block.ts';
import {
  type ChangedPage,
  encodeDelta,
  expandDelta,
  WrongBaseError,
} from '../../src/protocol/page-delta.ts';
import { crc } from '../../src/storage/disk/crc.ts';
import { deltaCodec } from '../../src/storage/log/delta-codec.ts';
import { numberSetting, testSeed } from '../support/settings.ts';

const fuzzedEntries = numberSetting('DELTA_ENTRIES', {
  short: 20_000,
  full: 100_000,
  nightly: 10_000_000,
});
const seed = testSeed;

t.setTimeout(60_000 + fuzzedEntries);

function noise(random: Random, length: number): Buffer {
  return Buffer.from(Array.from({ length }, () => random.int(0, 255)));
}

/** Changes pages as SQLite does: it inserts bytes, shifts others, and moves some to a sibling. */
function transaction(random: Random, count: number): ChangedPage[] {
  let sibling = noise(random, pageBytes);
  return Array.from({ length: count }, (_, at) => {
    const base = random.int(0, 4) === 0 ? undefined : noise(random, pageBytes);
    const content = base === undefined ? Buffer.alloc(pageBytes) : Buffer.from(base);
    content.copyWithin(random.int(0, 500), random.int(0, 500), random.int(500, 2000));
    noise(random, random.int(1, 60)).copy(content, random.int(0, 4000));
    sibling.copy(content, random.int(2000, 3000), 0, random.int(0, 500));
    sibling = base ?? sibling;
    return { number: 3 * at + random.int(1, 3), base, content };
  });
}

function encode(...transactions: (readonly ChangedPage[])[]): Buffer {
  const groups = encodeDelta(transactions, deltaCodec());
  return encodeCommand({ kind: 'delta', name: 'app', time: 0n, groups });
}

function expand(
  entry: Buffer,
  baseOf: (number: number) => Uint8Array | undefined,
): readonly Page[] {
  const command = decodeCommand(entry);
  if (command.kind !== 'delta') throw new WireError('another command');
  return expandDelta(command.groups, baseOf, crc);
}

const basesOf = (pages: readonly ChangedPage[]) => (wanted: number) =>
  pages.find(({ number }) => number === wanted)?.base;

function areEqual(found: readonly Page[], wanted: readonly Page[]): boolean {
  return (
    found.length === wanted.length &&
    found.every(
      ({ content, number }, at) =>
        number === wanted[at].number && Buffer.compare(content, wanted[at].content) === 0,
    )
  );
}

t.test('a delta is small, yields its pages, and weighs as much as they do', (t) => {
  const random = seededRandom(seed);
  for (const count of [1, 3, 10, 11, 128]) {
    const pages = transaction(random, count);
    const entry = encode(pages);
    t.ok(areEqual(expand(entry, basesOf(pages)), pages), `${count} pages`);
    t.ok(entry.length < (count * pageBytes) / 4, `${entry.length} bytes`);
    t.equal(entry.length % 8, 0);
    t.equal(expandedBytesOf(entry), encodeFrames('app', pages).length);
  }
  t.end();
});

t.test('merged transactions take no more space than separate ones', (t) => {
  const random = seededRandom(seed);
  const transactions = [2, 7, 0, 2, 2, 6, 3, 7, 1, 8].map((count, at) =>
    transaction(random, count).map((page) => ({ ...page, number: 100 * at + page.number })),
  );
  const [entry, pages] = [encode(...transactions), transactions.flat()];
  t.ok(areEqual(expand(entry, basesOf(pages)), pages));
  const separateBytes = transactions.reduce((sum, one) => sum + encode(one).length, 0);
  t.ok(entry.length <= separateBytes, `${entry.length} and ${separateBytes} bytes`);
  t.end();
});

t.test('the decoder reads what the LZ4 library writes', (t) => {
  const random = seededRandom(seed);
  let wrong = 0;
  for (let round = 0; round < 500; round++) {
    const dictionary = noise(random, random.int(0, 1) * random.int(0, 3000));
    const pieces = Array.from({ length: random.int(0, 8) }, () => {
      const length = random.int(0, 2 ** random.int(1, 11));
      const kind = random.int(0, 2);
      if (kind === 0) return Buffer.alloc(length, noise(random, random.int(1, 40)));
      return kind === 1 ? noise(random, length) : dictionary.subarray(length, 2 * length);
    });
    const content = Buffer.concat(pieces);
    const window = Buffer.concat([dictionary, Buffer.alloc(content.length, 0xee)]);
    decodeLz4Block(compressSync(content, dictionary).subarray(4), window, dictionary.length);
    if (!window.subarray(dictionary.length).equals(content)) wrong++;
  }
  t.equal(wrong, 0);
  t.end();
});

t.test('a wrong base, or a second replay, yields the right pages or none', (t) => {
  const random = seededRandom(seed);
  const outcomes = { right: 0, refused: 0, wrong: 0 };
  for (let round = 0; round < 300; round++) {
    const pages = transaction(random, random.int(1, 4));
    const entry = encode(pages);
    const others = pages.map((page) => {
      const base = Buffer.from(round % 2 === 0 ? page.content : (page.base ?? page.content));
      if (round % 2 === 1) base[random.int(0, pageBytes - 1)] ^= 1 << random.int(0, 7);
      return { ...page, base };
    });
    try {
      outcomes[areEqual(expand(entry, basesOf(others)), pages) ? 'right' : 'wrong']++;
    } catch (error) {
      if (!(error instanceof WrongBaseError)) throw error;
      outcomes.refused++;
    }
  }
  t.equal(outcomes.wrong, 0);
  t.ok(outcomes.refused > 200, `${outcomes.refused} are refused`);
  t.end();
});

t.test('a mangled entry yields the right pages or a clear error', (t) => {
  const random = seededRandom(seed);
  const outcomes = { right: 0, refused: 0, wrong: 0 };
  let [pages, original] = [[] as ChangedPage[], Buffer.alloc(0)];
  for (let round = 0; round < fuzzedEntries; round++) {
    if (round % 1000 === 0) {
      pages = transaction(random, round % 10_000 === 0 ? 12 : random.int(1, 3));
      original = encode(pages);
    }
    let entry = Buffer.from(original);
    for (let left = random.int(1, 3); left > 0 && entry.length > 0; left--) {
      // The counts and lengths are near the start.
      const at = random.int(0, Math.min(entry.length - 1, random.int(0, 1) ? 64 : 1e6));
      const kind = random.int(0, 9);
      if (kind < 4) entry[at] ^= 1 << random.int(0, 7);
      else if (kind < 7) entry[at] = random.int(0, 255);
      else if (kind === 7) entry.fill(255 * random.int(0, 1), at, Math.min(entry.length, at + 20));
      else if (kind === 8) entry = entry.subarray(0, at);
      else entry = Buffer.concat([entry.subarray(0, at), noise(random, 8), entry.subarray(at)]);
    }
    if (!(expandedBytesOf(entry) <= 300 * entry.length + 24)) outcomes.wrong++;
    try {
      outcomes[areEqual(expand(entry, basesOf(pages)), pages) ? 'right' : 'wrong']++;
    } catch (error) {
      if (!(error instanceof WireError || error instanceof DqliteError)) throw error;
      outcomes.refused++;
    }
  }
  t.equal(outcomes.wrong, 0, `seed ${seed}: ${JSON.stringify(outcomes)}`);
  t.ok(outcomes.refused > fuzzedEntries / 2);
  t.end();
});

t.test('the stored format is still read', (t) => {
  const read = (name: string) =>
    readFileSync(join(import.meta.dirname, '../fixtures/page-deltas', name));
  const [before, after] = [read('before.pages'), read('after.pages')];
  const pageOf = (file: Buffer, number: number) =>
    file.subarray((number - 1) * pageBytes, number * pageBytes);
  const result = Buffer.alloc(after.length);
  before.copy(result);
  const pages = expand(read('command.bin'), (number) => pageOf(before, number));
  for (const { content, number } of pages) pageOf(result, number).set(content);
  t.equal(pages.length, 12, 'it has two groups');
  t.ok(result.equals(after));
  t.end();
});
