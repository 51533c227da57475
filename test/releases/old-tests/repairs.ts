/**
 * Files with timing races. The next release has the same expectations without the races, so only
 * its copy runs.
 */
export const supersededFiles = {
  '0.2.0': [
    'client/client.test.ts',
    'client/conflicts.test.ts',
    'client/exactly-once.test.ts',
    'client/shared-reads.test.ts',
    // One message is reworded: a changed password is not reported as a missing entry.
    'server/http-login.test.ts',
  ],
};

/**
 * Fixes for faults in the old tests themselves, applied like `differences`. A repair must not
 * accept a changed result: the repaired test must still hold for its own release.
 */
export const repairs = [
  {
    release: '0.2.0',
    file: 'cluster/test-cluster.ts',
    why: 'On a busy disk, the leader would step down in the middle of a test.',
    before: "'--role-interval', '200',",
    after: "'--role-interval', '200', '--slow-disk-handover', '0',",
  },
  {
    release: '0.2.0',
    file: 'cli/demo.test.ts',
    why: 'The first line after the kill may still show the old count.',
    before: '/(\\d) leader[^\\n]*; [1-9]\\d* writes a second, ([\\d,]+) acknowledged/',
    after:
      "new RegExp('(\\\\d) leader.*; [1-9][\\\\d,]* writes a second, (?!' + before + ' )([\\\\d,]+) acknowledged')",
  },
  {
    release: '0.2.0',
    file: 'cli/program.test.ts',
    why: "The result depends on the machine's name server.",
    before: 'const startedAt = performance.now();',
    after: `const notFound = Object.assign(new Error(), { code: 'ENOTFOUND' });
      t.capture(process.getBuiltinModule('dns'), 'lookup', (_name, _options, done) => setImmediate(done, notFound));
      const startedAt = performance.now();`,
  },
  {
    release: '0.2.0',
    file: 'cli/program.test.ts',
    why: 'A thread may not have measured its first turn yet.',
    before: "const status = await dqlited(['status', '--data-dir', dataDir, '--json']);",
    after: `const { until } = await import('../support/until.ts');
      let status;
      await until(async () => {
        status = await dqlited(['status', '--data-dir', dataDir, '--json']);
        return Object.values(JSON.parse(status.out).longestTurns).every(({ because }) => because);
      }, () => status.out);`,
  },
  {
    release: '0.2.0',
    file: 'cli/failures.test.ts',
    why: "This checks the test's own tables, which cannot name the commands of later releases.",
    before: 'names.sort(), known.sort()',
    after: 'names.filter((name) => known.includes(name)).sort(), known.sort()',
  },
  {
    release: '0.3.0',
    file: 'cli/failures.test.ts',
    why: "This checks the test's own tables, which cannot name the commands of later releases.",
    before: 'names.sort(), known.sort()',
    after: 'names.filter((name) => known.includes(name)).sort(), known.sort()',
  },
];
