/** Which files `npm test` runs when, and which tests CI may skip. Paths begin below `test/`; a folder ends with a slash. */

/**
 * Files that run only where CI is set, or when a person names them. The longest come first and begin first, because a long file at the
 * end would run alone.
 */
const longFiles = [
  'packaging/',
  'sim/',
  'judge/',
  'feed/rebuild',
  'mixed/',
  'interop/',
  'multi-server/',
  'durability/',
  'archive/',
  'docs/',
  'hostile/',
  'compat/cluster-replay',
  'native/native-build',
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
  'cli/table-import/dialects',
  'cli/table-import/guesses',
  'cli/table-import/round-trip',
  'cli/exports',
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
  'security/credential-lifetime',
  'sessions/lasting-streams',
  'server/writes-together',
  'releases/stored-data',
  'releases/surface',
  'server/daemon',
  'server/added-sql',
  'server/statement-limits',
  'feed/feed',
  'feed/exact-copy',
  'feed/events',
  'feed/upgrade',
  'live/live-queries',
  'live/limits',
  'client/shared-reads',
  'client/conflicts',
  'compat/golden-replay',
  'cli/script',
  'cli/shell-commands',
  'cli/completion',
  'cli/doctor',
  'cli/terminal-text',
  'testing/test-cluster',
  'embedded/in-process',
  'frontends/dqlite/connections',
  'frontends/http/behind-proxies',
  'frontends/http/database-files',
  'frontends/http/tenants',
  'frontends/http/websocket',
  'security/certificates/certificates',
  'operations/settings/setting-spellings',
  'operations/observe/log-secrets',
  'portable/refused-writes',
  'runtime/sockets/reading',
  'cluster/raft-thread/raft-thread',
  'cluster/peers/peer-outlet',
  'storage/arriving',
  'sql/engines',
  'gateway/validation',
  'gateway/access',
  'sql/alter-column',
  'sql/functions/meter',
  'changes/random',
  'embedded/start-server',
  'client/certificate-rotation',
  'frontends/http/http-with-tls',
  'frontends/http/stalled-downloads',
  'sessions/failed-transactions',
  'sessions/http-sessions',
];

/** Files of the long folders that always run, so that a person's run has some tests of each kind. */
const shortFiles = ['sim/sim', 'multi-server/http', 'archive/periods', 'packaging/shipped-files'];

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

/** Files that only `.ci/nightly` runs, unless a person names them. */
const nightlyFiles = [
  // These bootstrap Debian machines.
  'packaging/debian-package',
  'packaging/new-user',
  // These build or download large programs of other projects.
  'packaging/container',
  'packaging/kubernetes',
  'archive/failing-bucket',
  'interop/libsql-clients',
  'interop/libsql-sql',
  'interop/migrations',
];

/**
 * Files that use a real S3 server only in `.ci/nightly`, and so run there again. The runner itself finds
 * the files that use `nightlyOnly` or a `nightly` amount.
 */
const filesExtendedNightly = ['archive/stores', 'archive/takeover'];

/**
 * Folders whose short files run one after another in a single process, so that modules are loaded and
 * SQLite is compiled only once for all of them.
 */
const sharedFolders = [
  'gateway/',
  'storage/',
  'sql/',
  'replica/',
  'raft/',
  'vfs/',
  'changes/',
  'cluster/',
  'base/',
  'protocol/',
];

/** Files of the shared folders that change or measure their whole process, and so need their own. */
const filesWithOwnProcess = ['cluster/raft-thread/shared-memory-account'];

/** Files that may download packages, and so may need the certificates in NODE_EXTRA_CA_CERTS. */
const filesThatDownload = [
  'interop/',
  'packaging/',
  'docs/',
  'feed/upgrade',
  'multi-server/node-releases',
  'multi-server/rolling-upgrade',
  'security/access/tokens',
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
  ...nightlyFiles,
  ...filesExtendedNightly,
  ...sharedFolders,
  ...filesWithOwnProcess,
  ...filesThatDownload,
  ...allowedSkips.map(([file]) => file),
];

/** Whether an entry of a table names `file`, which is a path from the root of the repository. */
export function names(entry: string, file: string): boolean {
  return entry.endsWith('/') ? file.startsWith(`test/${entry}`) : file === `test/${entry}.test.ts`;
}

function isIn(table: readonly string[], file: string): boolean {
  return table.some((entry) => names(entry, file));
}

/** Tasks with a lower rank begin earlier. `name` is a file or a shared folder. */
export function rank(name: string): number {
  const order = [...longFiles, ...sharedFolders.map((folder) => `test/${folder}`)];
  const index = order.findIndex((entry) => entry === name || names(entry, name));
  return index < 0 ? order.length : index;
}

/** Whether a run without CI leaves the file out. */
export function isLong(file: string): boolean {
  return isNightlyOnly(file) || (isIn(longFiles, file) && !isIn(shortFiles, file));
}

/** Whether `.ci/run` leaves the file to `.ci/nightly`. */
export function isNightlyOnly(file: string): boolean {
  return isIn(nightlyFiles, file);
}

/** Whether a table assigns the file to `.ci/nightly`. */
export function runsNightly(file: string): boolean {
  return isNightlyOnly(file) || isIn(filesExtendedNightly, file);
}

/** The folder whose files share a process with this one. Undefined when the file has its own. */
export function sharedFolder(file: string): string | undefined {
  if (isLong(file) || runsAlone(file) || isIn(filesWithOwnProcess, file)) return undefined;
  const folder = sharedFolders.find((entry) => names(entry, file));
  return folder && `test/${folder}`;
}

/** Whether no other file may run beside this one. */
export function runsAlone(file: string): boolean {
  return isIn(filesThatRunAlone, file);
}

/** Whether the file may download packages. */
export function downloads(file: string): boolean {
  return isIn(filesThatDownload, file);
}

/** The reason for which `.ci/run` skips a test that `.ci/nightly` runs. */
export const LEFT_TO_NIGHTLY = 'runs in .ci/nightly';

/** Whether CI accepts that a test of the file is skipped for this reason. */
export function maySkip(file: string, reason: string, isNightly: boolean): boolean {
  if (reason === LEFT_TO_NIGHTLY) return !isNightly;
  return allowedSkips.some(([entry, allowed]) => names(entry, file) && reason === allowed);
}
