// Plan: long, both-nodes

import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import { finish } from '../../../src/base/finish.ts';
import { seededRandom } from '../../../src/base/random.ts';
import { statementsOf } from '../../../src/base/sql-statements.ts';
import { parseJson } from '../../../src/frontends/http/body/json.ts';
import {
  JsonParseError,
  JsonParser,
  jsonLimits,
  NumberLiteral,
} from '../../../src/frontends/http/body/json-parser.ts';
import { Script } from '../../../src/frontends/http/body/script.ts';
import { locationOf } from '../../../src/frontends/http/body/text-location.ts';
import { blobValue } from '../../../src/frontends/http/body/values.ts';
import { inSlices } from '../../../src/runtime/slices/time-slice.ts';
import { mutated } from '../../support/mutations.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';

const seed = testSeed;
const rounds = numberSetting('FUZZ_ROUNDS', { short: 2000, full: 2000, nightly: 30_000 });
const memory = { take: () => {} };
const parsed = (bytes) => inSlices(new JsonParser(bytes, () => {}).parse());

/** Converts a value to what `JSON.parse` would have returned. */
function rounded(value) {
  if (value instanceof NumberLiteral) return Number(value.text);
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(rounded);
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, rounded(inner)]));
}

const outcomeOf = (read) =>
  Promise.resolve()
    .then(read)
    .catch((error) => error);

t.test('the parser of JSON accepts and refuses what JSON.parse does', async (t) => {
  const random = seededRandom(seed);
  const samples = [
    '{"a": [1, -2.5e3, 5.0, true, null, {}], "__proto__": {"b": "x\\n\\u00fc\\ud83d\\ude00ü"}, "": []}',
    '[9007199254740993, 0.1, -0, 1E2, 0.99999999999999999999, 123456789012345.001, "\\\\", [[]]]',
    '{"usual": [1, 0.5, 123456789012.01, -7.25, "a"]}',
  ];
  const wrong = [];
  let accepted = 0;
  for (let round = 0; round < rounds; round++) {
    const bytes = Buffer.from(String(mutated(random, samples[round % samples.length])));
    const expected = await outcomeOf(() => JSON.parse(String(bytes)));
    const own = await outcomeOf(() => parsed(bytes));
    const quick = await outcomeOf(() => parseJson(bytes, memory));
    if (!(expected instanceof Error)) accepted++;
    const isRight =
      expected instanceof Error
        ? own instanceof JsonParseError && quick?.status === 400
        : isDeepStrictEqual(rounded(own), expected) && isDeepStrictEqual(quick, own);
    if (!isRight) wrong.push(String(bytes));
  }
  t.strictSame(wrong.slice(0, 5), [], `TEST_SEED=${seed}`);
  t.ok(accepted > rounds / 20 && accepted < rounds / 2, `${accepted} are JSON`);
});

t.test('runs give the same values, errors and memory as single tokens', (t) => {
  const random = seededRandom(seed);
  const oneOf = (all) => all[random.int(0, all.length - 1)];
  const numbers = '0 -0 7 1.0 1.5 1e2 1E-2 1e999 0.30000000000000004 0.99999999999999999999';
  const leaves = [
    ...`${numbers} 9007199254740991 -9007199254740993 null true false`.split(' '),
    ...['', 'ü😀', ':1.0,', '\\', '\\"]}', '\ud800']
      .flatMap((text) => [text, 'x'.repeat(random.int(126, 132)) + text])
      .map((text) => JSON.stringify(text)),
  ];
  const keys = ['"a"', '"a"', '"b"', '"1"', '"__proto__"', '"\\u005f_proto__"'];
  const list = (item) => Array.from({ length: random.int(0, 5) }, item).join(oneOf([',', ' ,\n']));
  const any = (depth) =>
    oneOf([
      () => oneOf(leaves),
      () => `[${list(() => (depth > 0 ? any(depth - 1) : oneOf(leaves)))}]`,
      () => `{${list(() => `${oneOf(keys)}: ${depth > 0 ? any(depth - 1) : oneOf(leaves)}`)}}`,
    ])();
  const outcome = (bytes, maxRunBytes) => {
    let taken = 0;
    try {
      const value = finish(new JsonParser(bytes, (more) => (taken += more), maxRunBytes).parse());
      // Only the text shows the order of the members.
      return { value, taken, text: JSON.stringify(value) };
    } catch (error) {
      return { message: error.message, offset: error.offset };
    }
  };
  const nested = (depth) => `[0,${'['.repeat(depth - 1)}${']'.repeat(depth - 1)}]`;
  const texts = [
    ...[0, 1].map((more) => nested(jsonLimits.depth + more)),
    ...[0, 1].map((more) => `[0.${'1'.repeat(jsonLimits.digits - 2 + more)}]`),
    ...['', '1,2', '1,', '[1,]', '[1}', '[1', '1]', '[1],[2]'],
    `[${Array.from({ length: 2000 }, () => any(2))}]`,
  ];
  for (let round = 0; round < rounds; round++)
    texts.push(round % 2 === 0 ? any(3) : String(mutated(random, `[${any(2)}]`)));
  const wrong = texts.filter((text) => {
    const bytes = Buffer.from(text);
    const expected = outcome(bytes, 0);
    const sizes = [random.int(1, 300), undefined];
    return sizes.some((size) => !isDeepStrictEqual(outcome(bytes, size), expected));
  });
  t.strictSame(wrong.slice(0, 5), [], `TEST_SEED=${seed}`);
  t.end();
});

t.test('long strings, scripts and blobs are read right wherever their pieces end', async (t) => {
  const text = 'ü😀"\\\n\u0001日a'.repeat(3000);
  const escaped = JSON.stringify(text).replaceAll('😀', '\\ud83d\\ude00');
  const sql = "INSERT INTO t VALUES ('ü;😀'); -- a;\nSELECT 1 /* ; */;\n".repeat(1000);
  for (let shift = 0; shift < 40; shift++) {
    const padding = 'x'.repeat(shift);
    for (const json of [JSON.stringify(text), escaped]) {
      t.ok((await parsed(Buffer.from(`"${padding}${json.slice(1)}`))) === padding + text);
    }
    const script = await inSlices(Script.split(Buffer.from(padding + sql), 1000, memory));
    const found = Array.from({ length: script.count }, (_, i) => script.sqlOf(i));
    t.ok(isDeepStrictEqual(found, statementsOf(padding + sql)));
    const place = await inSlices(locationOf(script.bytes, script.startOf(script.count - 1)));
    t.strictSame(place, { position: shift + sql.lastIndexOf('SELECT'), line: 2000, column: 1 });
    const blob = Buffer.from(text.repeat(3) + padding);
    const lines = blob.toString('base64').replace(/.{76}/g, '$&\r\n');
    for (const base64 of [blob.toString('base64'), blob.toString('base64url'), lines]) {
      t.ok(blob.equals((await inSlices(blobValue(base64))).value));
    }
  }
});

t.test('a blob is what atob reads, or is refused as atob refuses it', async (t) => {
  const random = seededRandom(seed);
  const wrong = [];
  for (let round = 0; round < rounds; round++) {
    const text = String(mutated(random, ['AP8=', 'AAEC/w==', 'QUJD'][round % 3])).replace(
      /[-_\ufeff\v]/g,
      '',
    );
    const expected = await outcomeOf(() => Buffer.from(atob(text), 'latin1'));
    const own = await outcomeOf(() => inSlices(blobValue(text)));
    if (expected instanceof Error ? own.status !== 400 : !own.value?.equals(expected))
      wrong.push(text);
  }
  t.strictSame(wrong.slice(0, 5), [], `TEST_SEED=${seed}`);
});

t.test('other work runs while a long body is read', async (t) => {
  // The clock is read after a fixed amount of work. If each reading takes a millisecond, the number
  // of time slices is the same on every machine.
  let nowMs = performance.now();
  t.capture(performance, 'now', () => ++nowMs);
  const works = {
    JSON: () => parseJson(Buffer.from(`[${'{"a":[1,"b"]},'.repeat(300_000)}0]`), memory),
    script: () =>
      inSlices(Script.split(Buffer.from('SELECT 1, 2, 3;'.repeat(500_000)), 1000, memory)),
  };
  for (const [name, work] of Object.entries(works)) {
    let turns = 0;
    let counter = setImmediate(function count() {
      turns++;
      counter = setImmediate(count);
    });
    await work();
    clearImmediate(counter);
    t.ok(turns >= 3, `${name}: ${turns} turns of the event loop`);
  }
});
