// Plan: long

import { RE2JS } from 're2js';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { costOfPattern } from '../../src/sql-extensions/functions/regexp-cost.ts';
import { Harness } from '../gateway/harness.ts';
import { testSeed } from '../support/settings.ts';

const parts =
  String.raw`a b é 😀 . ^ $ \b \B \A \z \w \D \pL \p{Greek} \x41 \x{e9} \101 \Q \E \[ \( ( ( ) ) (?: (?i) (?s) (?m)
  (?i: (?P<n> | * + ? {2} {0,3} {7,} {30} {0} {02} { } [ ] [^ [ab] [a-é] - [:alpha:] [+-[:alpha:] []a] \n`.split(
    /\s+/,
  );

/** Yields random patterns that re2js accepts, each with its compiled form. */
function* patterns(count) {
  const random = seededRandom(testSeed);
  const pick = (items) => items[random.int(0, items.length - 1)];
  const several = (items, max) =>
    Array.from({ length: random.int(0, max) }, () => pick(items)).join('');
  for (let found = 0; found < count; ) {
    const pattern = several(parts, 8);
    try {
      const texts = Array.from({ length: 6 }, () => several([...'aabAÉéλ😀 \n-]'], 4));
      const compiled = RE2JS.compile(pattern);
      found++;
      yield { compiled, pattern, texts };
    } catch {
      // Skip the pattern if re2js rejects it, as it does most random patterns because of syntax
      // errors.
    }
  }
}

t.test('the estimate is never below the size of the program', async (t) => {
  const low = [...patterns(5000)].filter(
    ({ compiled, pattern }) => costOfPattern(pattern).instructions < compiled.programSize(),
  );
  t.strictSame(
    low.map(({ pattern }) => pattern),
    [],
  );
});

t.test('REGEXP agrees with the matchers of re2js', async (t) => {
  const client = await new Harness().open();
  const cases = [...patterns(1500)].flatMap(({ compiled, pattern, texts }) =>
    texts.map((text) => [pattern, text, compiled.test(text)]),
  );
  const wrong =
    'SELECT value FROM json_each(?) WHERE (value ->> 1 REGEXP value ->> 0) <> value ->> 2';
  t.equal(await client.query(wrong, JSON.stringify(cases)), '');
  t.ok(cases.filter(([, , matches]) => matches).length > 1000);
});

t.test(
  'a long text is matched across its pieces, and when the automaton starts afresh',
  async (t) => {
    const client = await new Harness().open();
    for (const prefix of ['', 'a', 'aa', 'aaa']) {
      t.equal(await client.query("SELECT ? REGEXP '^a*😀+$'", prefix + '😀'.repeat(3000)), '1');
    }
    const random = seededRandom(testSeed + 1);
    const noise = Array.from({ length: 6000 }, () => random.int(0, 1)).join('');
    const match = "SELECT ? REGEXP '1[01]{500}x'";
    t.equal(await client.query(match, `${noise}1${noise.slice(0, 500)}x`), '1');
    t.equal(await client.query(match, `${noise}0${noise.slice(0, 500)}x`), '0');
  },
);

t.test('a pattern that would take too long or too much memory is refused', async (t) => {
  const client = await new Harness().open();
  for (const pattern of [
    '\\pL{999}'.repeat(24),
    'a{999}'.repeat(1300),
    `(${'a'.repeat(200)})(?i){999}`,
    `(?i)${'[B-\\x{1e942}]'.repeat(100)}`,
    '\\pL'.repeat(16_000),
    `${'(?:a.'.repeat(8000)}${')'.repeat(8000)}`,
    `${'.'.repeat(20_000)}a|${'.'.repeat(20_000)}b`,
    `[${'[:'.repeat(20_000)}a]`,
    `[+-[:alpha:]${'a{999}'.repeat(200)}]`,
  ]) {
    const response = await client.query("SELECT '' REGEXP ?", pattern);
    t.match(response, /^failure 1 REGEXP pattern too large/, pattern.slice(0, 30));
  }
  const words = Array.from({ length: 5000 }, (_, i) => `word${i}`).join('|');
  t.equal(await client.query("SELECT 'word4321' REGEXP ?", `^(${words})$`), '1');
  t.equal(await client.query("SELECT 'é' REGEXP '^\\pL{1,1000}$'"), '1');
});
