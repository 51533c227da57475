/** Which files `npm test` runs when, and which tests CI may skip. Paths begin below `test/`; a folder ends with a slash. */

/**
 * Files that run only where CI is set, or when a person names them. The longest come first and begin first, because a long file at the
 * end would run alone.
 */
const longFiles = [
  'sim/',
  'judge/',
  'feed/rebuild',
  'packaging/',
  'mixed/',
  'interop/',
  'multi-server/',
  'durability/',
  'archive/',
  'docs/',
  'hostile/',
  'compat/cluster-replay',
  'storage/native-build',
  'storage/crash',
  'storage/quick-start',
  'storage/scrub',
  'portable/laptop',
  'sql/random',
  'cli/database',
  'cli/database-settings',
  'cli/dump',
  'cli/many-databases',
  'cli/moving-data',
  'cli/demo',
  'cli/failures',
  'cli/import',
  'cli/import-table',
  'cli/packages',
  'cli/setup',
  'cli/upgrade-in-place',
  'client/exactly-once',
  'client/failover',
  'client/promises',
  'gateway/moved-suites',
  'gateway/same-answers',
  'live/cluster',
  'serializability/cluster',
  'security/access/access-over-tls',
  'frontends/http/http-limits',
  'frontends/http/http-login',
  'server/larger-transactions',
  'server/long-statements',
  'security/tls/tls',
  'security/access/tokens',
  'sessions/lasting-streams',
  'server/writes-together',
];

/** Files of the long folders that always run, so that a person's run has some tests of each kind. */
const shortFiles = [
  'sim/sim',
  'judge/judge',
  'multi-server/http',
  'durability/kill',
  'archive/simulation',
  'archive/periods',
  'hostile/fuzz',
];

/** Files that need the processors for themselves. They run at the end, one after the other. */
const filesThatRunAlone = [
  // The scrub, the archive and long statements work at the lowest priority. In a control group, where Linux does not divide the
  // processors among sessions, any other test can starve them.
  'durability/scrub',
  'archive/failing-bucket',
  'durability/large-database',
  'durability/large-import',
  'durability/larger-than-memory',
  'client/shared-reads',
  // The election timeout is half a second, and the test expects no election.
  'cluster/raft-thread/raft-thread',
];

/** The tests that CI may skip: the file, and the reason that the test gives. Any other skip fails the run. */
const allowedSkips: readonly (readonly [file: string, reason: string])[] = [
  ['packaging/container', 'takes minutes: runs with IMAGE_BUILDS=1'],
  ['interop/migrations', 'takes minutes: runs with PAYLOAD=1'],
  ['server/daemon', 'Node.js 22 and newer need no addon for these sockets'],
];

/** The entries of all tables, for the test that each one names something. */
export const plannedPaths = [
  ...longFiles,
  ...shortFiles,
  ...filesThatRunAlone,
  ...allowedSkips.map(([file]) => file),
];

/** Whether an entry of a table names `file`, which is a path from the root of the repository. */
export function names(entry: string, file: string): boolean {
  return entry.endsWith('/') ? file.startsWith(`test/${entry}`) : file === `test/${entry}.test.ts`;
}

/** Files with a lower rank begin earlier. */
export function rank(file: string): number {
  const index = longFiles.findIndex((entry) => names(entry, file));
  return index < 0 ? longFiles.length : index;
}

/** Whether a run without CI leaves the file out. */
export function isLong(file: string): boolean {
  return rank(file) < longFiles.length && !shortFiles.some((entry) => names(entry, file));
}

/** Whether no other file may run beside this one. */
export function runsAlone(file: string): boolean {
  return filesThatRunAlone.some((entry) => names(entry, file));
}

/** Whether CI accepts that a test of the file is skipped for this reason. */
export function maySkip(file: string, reason: string): boolean {
  return allowedSkips.some(([entry, allowed]) => names(entry, file) && reason === allowed);
}
