/**
 * Files with timing races. The next release has the same expectations without the races, so only
 * its copy runs.
 */
export const supersededFiles = {};

/**
 * Fixes for faults in the old tests themselves, applied like `differences`. A repair must not
 * accept a changed result: the repaired test must still hold for its own release.
 */
export const repairs = [
  ...['0.5.0', '0.6.0'].flatMap((release) => [
    {
      release,
      file: 'cli/failures.test.ts',
      why: "This checks the test's own tables, which cannot name the commands of later releases.",
      before: 'names.sort(), [...new Set(known)]',
      after: 'names.filter((name) => known.includes(name)).sort(), [...new Set(known)]',
    },
    {
      release,
      file: 'cli/table-import/stable-results.test.ts',
      why: "This checks the test's own table against 0.2.0, which today's copy of the test does too.",
      before: "t.test('0.2.0 itself",
      after: "void ('0.2.0 itself",
    },
  ]),
];
