import type { Random } from '../../src/base/random.ts';

const insertions = [
  ...'{}[]",:;\'\\-+.eE0 \t\r\n#*&!|>%@`/~\0ü😀\ufeff',
  ...[
    'null',
    'true',
    '1e999',
    '-0',
    '9223372036854775808',
    '\\u',
    '\\ud800',
    '--',
    '/*',
    '__proto__',
  ],
];

/**
 * Applies a few random mutations to a fuzzing sample, by deleting, repeating, replacing or
 * inserting bytes.
 */
export function mutated(random: Random, sample: string | Buffer): Buffer {
  let bytes = Buffer.from(sample);
  for (let left = random.int(1, 3); left > 0; left--) {
    const start = random.int(0, bytes.length);
    const end = Math.min(bytes.length, start + random.int(0, 6));
    const taken = bytes.subarray(start, end);
    const inserted = Buffer.from(insertions[random.int(0, insertions.length - 1)]);
    const middles = [
      [],
      [taken, taken],
      [Buffer.of(random.int(0, 255))],
      [inserted],
      [inserted, taken],
    ];
    const middle = middles[random.int(0, middles.length - 1)];
    bytes = Buffer.concat([bytes.subarray(0, start), ...middle, bytes.subarray(end)]);
  }
  return bytes;
}
